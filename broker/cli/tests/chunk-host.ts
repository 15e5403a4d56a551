/**
 * Runs a private host for tests of chunked encodes. A wrapper around its ffmpeg can log the start of each chunk in the
 * file `ledger`, and can make chunks wait until the test lets them continue.
 */

import { execFile, execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { hasProcessEnded } from '@reelhost/daemon/platform/processes';
import { descendantsOf, Scope, until } from '@reelhost/fixtures/harness';
import { beeps, differences, numberedFrames, playback, preloadFfmpeg } from '@reelhost/fixtures/media';
import { afterAll, afterEach } from 'vitest';
import { endLocalHost } from '../src/client/host/local-host.js';

const REELHOST = fileURLToPath(new URL('../bin/reelhost.js', import.meta.url));
const scope = new Scope();
afterAll(() => scope.close());
const PRELOADED = await preloadFfmpeg(scope, process.env['REELHOST_FFMPEG']);
const FFMPEG = PRELOADED.REELHOST_FFMPEG;
/** The chunk number that the ledger shows if a job abandons its chunks and encodes the whole file in one piece. */
export const WHOLE = -1;
export const LONG_WAIT = { timeoutMs: 120_000 };
/** Options for `until` that poll less often, for a condition that starts a command each time. */
export const SELDOM = { ...LONG_WAIT, everyMs: 750 };

/**
 * The last failed command's error output. It is appended to a failed test's message, which would otherwise show only
 * exit codes.
 */
let lastFailure = '';
afterEach(({ task }) => {
  const error = task.result?.errors?.[0];
  if (error !== undefined) error.message += lastFailure;
  lastFailure = '';
});

export class ChunkHost {
  readonly dir = mkdtempSync(join(tmpdir(), 'rh-chunks-'));
  readonly env: NodeJS.ProcessEnv = {
    ...process.env,
    REELHOST_HOME: this.path('h'),
    REELHOST_CONFIG: this.path('config.toml'),
  };
  /** The program and arguments that precede each `reelhost` command, for example to enter a control group. */
  launcher: readonly string[] = [];

  constructor(config = '[[executor]]\nname = "ffmpeg"\n') {
    writeFileSync(this.path('config.toml'), config, { mode: 0o600 });
    mkdirSync(this.path('out'));
  }

  path(name: string): string {
    return join(this.dir, name);
  }

  /**
   * Wraps ffmpeg in a script that logs each chunk's start in the file `ledger`. It also turns the sandbox off, because
   * the sandbox would hide that file from the script.
   */
  keepLedger(): void {
    const script = `#!/bin/sh
for last; do :; done
case "$*" in *'-f concat'*) if [ -e '${this.path('short-audio')}' ]; then
  for word; do shift; [ "$word" = "$last" ] && set -- "$@" -bsf:a 'noise=drop=gt(n\\,20)'; set -- "$@" "$word"; done
fi ;; esac
case "\${last##*/}" in *whole.*)
  echo "${WHOLE} $$" >> '${this.path('ledger')}'
  while [ -e '${this.path('hold-whole')}' ]; do sleep 0.1; done ;;
esac
case "\${last##*/}" in *chunk-*) ;; *) exec '${FFMPEG}' "$@" ;; esac
n=\${last##*chunk-}; n=\${n%%-*}
echo "$n $$" >> '${this.path('ledger')}'
while read -r from < '${this.path('hold')}' && [ "$n" -ge "$from" ]; do sleep 0.1; done
if [ -e '${this.path('lossy')}' ]; then
  for word; do shift; [ "$word" = "$last" ] && set -- "$@" -frames:v 3; set -- "$@" "$word"; done
fi
exec '${FFMPEG}' "$@"
`;
    writeFileSync(this.path('ffmpeg'), script, { mode: 0o755 });
    Object.assign(this.env, { ...PRELOADED, REELHOST_FFMPEG: this.path('ffmpeg'), REELHOST_SANDBOX: 'off' });
  }

  holdFrom(chunk: number): void {
    writeFileSync(this.path('hold.new'), `${chunk}\n`);
    renameSync(this.path('hold.new'), this.path('hold'));
  }

  /** Returns the process id of each start of this chunk. */
  starts(chunk: number): number[] {
    const lines = readFileSync(this.path('ledger'), 'utf8').split('\n');
    return lines.filter((line) => line.startsWith(`${chunk} `)).map((line) => Number(line.split(' ')[1]));
  }

  async untilStarted(chunk: number, times = 1): Promise<void> {
    await until(() => this.starts(chunk).length >= times, LONG_WAIT);
  }

  /** Creates a video with numbered frames, beeps, and a keyframe each second. */
  makeVideo(name: string, seconds: number): void {
    this.ffmpeg(
      ...`-f lavfi -i ${numberedFrames(seconds, '25', [64, 48])} -f lavfi -i ${beeps(seconds)} -c:v libx264 -g 25 -sc_threshold 0`.split(
        ' ',
      ),
      name,
    );
  }

  ffmpeg(...words: string[]): void {
    execFileSync(FFMPEG, ['-v', 'error', '-y', ...words], { cwd: this.dir });
  }

  async differences(source: string, output: string): Promise<string[]> {
    return differences(await playback(FFMPEG, this.path(source)), await playback(FFMPEG, this.path(output)));
  }

  hidden(folder = 'out'): string[] {
    return readdirSync(this.path(folder)).filter((name) => name.startsWith('.'));
  }

  reelhost(line: string, ...more: string[]): Promise<{ code: unknown; out: string; err: string }> {
    const [program = '', ...words] = [...this.launcher, process.execPath, REELHOST, ...line.split(' '), ...more];
    return new Promise((resolve) => {
      execFile(program, words, { cwd: this.dir, env: this.env }, (error, out, err) => {
        if (error !== null) lastFailure = `; "reelhost ${line}" exited with ${error.code}: ${err.slice(-400)}`;
        resolve({ code: error === null ? 0 : error.code, out: out.trim(), err });
      });
    });
  }

  /** Waits for the job's end, and returns its error. */
  async errorOf(id: string): Promise<{ message: string }> {
    return JSON.parse((await this.reelhost(`wait --json --timeout 2m ${id}`)).out).error;
  }

  /** Kills the supervisor and all its descendants before any of them can react. */
  async crash(): Promise<void> {
    const up = JSON.parse(readFileSync(this.path('h/state/up.status.json'), 'utf8'));
    const pids: number[] = [up.pid, ...descendantsOf(up.pid)];
    // The exit code is ignored, because some of the processes may have ended meanwhile.
    for (const signal of ['STOP', 'KILL']) spawnSync('sh', ['-c', 'kill -s "$0" "$@"', signal, ...pids.map(String)]);
    await until(() => pids.every((pid) => hasProcessEnded(pid, null)), LONG_WAIT);
  }

  kill(part: string): void {
    const { parts } = JSON.parse(readFileSync(this.path('h/state/up.status.json'), 'utf8'));
    process.kill(parts.find(({ name }: { name: string }) => name.startsWith(part)).pid, 'SIGKILL');
  }

  async close(): Promise<void> {
    await endLocalHost(this.path('h/state'));
    rmSync(this.dir, { recursive: true, force: true });
  }
}
