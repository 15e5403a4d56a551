/** At SIGUSR1, a Node process without a listener opens its debugger on a port that every local user can reach. */
import { readdirSync, readFileSync, readlinkSync, realpathSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { isProcessAlive, processTable } from '@reelhost/daemon/platform/processes';
import { requires, until } from '@reelhost/fixtures/harness';
import { expect, onTestFinished, test } from 'vitest';
import { User } from '../../tests/user.js';

const LISTENING = '0A';
const WAIT = { timeoutMs: 90_000 };

/** Empty if the process or its descriptor has just gone. */
function linkOf(path: string): string {
  try {
    return readlinkSync(path);
  } catch {
    return '';
  }
}

function nodeProcesses(roots: readonly number[]): number[] {
  const table = [...processTable()];
  const family = [...roots];
  for (const pid of family) family.push(...table.filter(([, { parent }]) => parent === pid).map(([child]) => child));
  return family.filter((pid) => linkOf(`/proc/${pid}/exe`) === realpathSync(process.execPath));
}

/** The command line of a process, and the TCP addresses on which it listens. */
function listenersOf(pid: number): { command: string; addresses: string[] } {
  const files = readdirSync(`/proc/${pid}/fd`).map((fd) => linkOf(`/proc/${pid}/fd/${fd}`));
  const rows = readFileSync('/proc/net/tcp', 'utf8')
    .split('\n')
    .map((line) => line.trim().split(/\s+/));
  const own = rows.filter((row) => row[3] === LISTENING && files.includes(`socket:[${row[9]}]`));
  const command = readFileSync(`/proc/${pid}/cmdline`, 'utf8').replaceAll('\0', ' ').trim();
  return { command, addresses: [...new Set(own.map((row) => String(row[1])))].sort() };
}

test.runIf(requires('linux'))('SIGUSR1 opens no debugger in a host, its guards, a watch or a gateway', async () => {
  const user = new User('[[executor]]\nname = "ffmpeg"\n');
  onTestFinished(() => user.leave());
  const roots: number[] = [];
  const start = async (words: string, whenReady: string): Promise<void> => {
    const { child } = user.start(...words.split(' '));
    roots.push(Number(child.pid));
    let said = '';
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (text) => {
        said += text;
      });
    }
    await until(() => said.includes(whenReady) || child.exitCode !== null, WAIT);
    expect(said).toContain(whenReady);
  };
  user.write('in/.keep');
  await Promise.all([
    start('up', 'executor.ready'),
    start(`gateway --port 0 --state-dir ${user.dir}/gateway`, 'gateway.ready'),
  ]);
  await start('watch in --out out --preset web-1080p', 'watching');
  const pids = nodeProcesses(roots);
  const before = pids.map(listenersOf);
  for (const name of ['reelhost broker', 'executor ffmpeg', 'guardian-main'])
    expect(before.map(({ command }) => command).join()).toContain(name);

  for (const pid of pids) process.kill(pid, 'SIGUSR1');
  await Promise.all([sleep(1_000), user.ok('jobs')]);
  expect(pids.filter((pid) => isProcessAlive(pid))).toEqual(pids);
  expect(pids.map(listenersOf)).toEqual(before);
});
