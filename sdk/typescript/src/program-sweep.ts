/** Ends the descendants of a program that have left its process group, as `setsid` does. Linux only. */
import { spawn } from 'node:child_process';

/**
 * A shell script, because a guard must run it when this process is dead; the Python and Go SDKs have the same. It kills
 * every process with the marker `$1` in its environment, and waits some seconds at most until they are gone. It does
 * nothing if /proc shows the pids of another namespace.
 */
export const SWEEP_SCRIPT = `
read -r pid _ </proc/self/stat && [ "$pid" = $$ ] && looks=200 || looks=0
while [ $((looks -= 1)) -ge 0 ]; do
  found=$(grep -lsF "REELHOST_OWNER=$1" /proc/[0-9]*/environ)
  for file in $found; do pid=\${file#/proc/}; kill -s KILL "\${pid%/*}"; dying="$dying \${file%/*}/status"; done
  dying=$(grep -ls '^State:.[^ZX]' /dev/null $dying)
  [ -z "$found$dying" ] && break
  sleep 0.02
done`;

/** Resolves when no process with this marker is left. Never rejects. */
export function sweepProgram(marker: string): Promise<void> {
  return new Promise((resolve) => {
    if (process.platform !== 'linux') return resolve();
    try {
      const sweep = spawn('/bin/sh', ['-c', SWEEP_SCRIPT, 'sweep', marker], { cwd: '/', env: {}, stdio: 'ignore' });
      sweep.once('error', () => resolve()).once('exit', () => resolve());
    } catch {
      resolve();
    }
  });
}
