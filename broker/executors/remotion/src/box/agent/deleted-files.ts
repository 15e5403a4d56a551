/**
 * Runs beside a command, in its container, and prints the total size of the workspace's files that are deleted but
 * still open. They take space, although a walk of the folders does not find them.
 */
import { readdirSync, statSync } from 'node:fs';

function orNothing<T>(work: () => T): T | undefined {
  try {
    return work();
  } catch {
    return undefined;
  }
}

const { dev } = statSync('.');
const bytesByFile = new Map<number, number>();
for (const pid of readdirSync('/proc').filter(Number)) {
  for (const descriptor of orNothing(() => readdirSync(`/proc/${pid}/fd`)) ?? []) {
    const stats = orNothing(() => statSync(`/proc/${pid}/fd/${descriptor}`));
    if (stats?.dev === dev && stats.nlink === 0) bytesByFile.set(stats.ino, stats.blocks * 512);
  }
}
process.stdout.write(String([...bytesByFile.values()].reduce((sum, bytes) => sum + bytes, 0)));
