/** Runs `reelhost` in a new folder for each test, and ends the processes in `children` after the test. */
import { type ChildProcessWithoutNullStreams, spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach } from 'vitest';

/** The path of the `reelhost` script. */
export const REELHOST = fileURLToPath(new URL('../bin/reelhost.js', import.meta.url));
/** The folder of this package, from which an executor finds the SDK. */
export const PACKAGE = fileURLToPath(new URL('..', import.meta.url));
/** The source of an executor that prints the event `registered` once it has registered with the broker. */
export const REGISTERED_EXECUTOR = `import { createExecutor } from '@reelhost/sdk';
const executor = createExecutor({ tasks: { 'demo.v1': () => ({}) } });
process.once('SIGTERM', () => executor.stop());
await executor.start();
console.error(JSON.stringify({ event: 'registered' }));
await executor.finished;`;

/** The folder of the current test. */
export let dir: string;
/** The processes to end after the current test. */
export let children: ChildProcessWithoutNullStreams[];

beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'rh-cli-'));
  children = [];
});
afterEach(async () => {
  for (const child of children) {
    if (child.exitCode === null && child.signalCode === null) {
      const gone = new Promise((resolve) => child.once('close', resolve));
      child.kill('SIGTERM');
      await gone;
    }
  }
  rmSync(dir, { recursive: true, force: true });
});

/** How a command ended. */
export interface Answer {
  readonly code: number | null;
  readonly out: string;
  readonly err: string;
}

/** Runs a command to its end. */
export function reelhost(...args: string[]): Answer {
  const env = {
    PATH: process.env['PATH'],
    HOME: dir,
    REELHOST_HOME: join(dir, 'home'),
    NODE_OPTIONS: process.env['NODE_OPTIONS'],
    DOCKER_HOST: process.env['DOCKER_HOST'],
    // Pass on the paths of ffmpeg and ffprobe, so that the tests also pass on a machine that has neither on PATH.
    REELHOST_FFMPEG: process.env['REELHOST_FFMPEG'],
    REELHOST_FFPROBE: process.env['REELHOST_FFPROBE'],
  };
  const { status, stdout, stderr } = spawnSync(process.execPath, [REELHOST, ...args], {
    env,
    encoding: 'utf8',
    cwd: dir,
  });
  return { code: status, out: stdout, err: stderr };
}

/** Starts `reelhost up` and collects its events. */
export class Up {
  readonly child: ChildProcessWithoutNullStreams;
  readonly events: Record<string, unknown>[] = [];
  readonly ended: Promise<number | null>;
  #wake: (() => void)[] = [];
  #rest = '';

  constructor(...args: string[]) {
    this.child = spawn(process.execPath, [REELHOST, 'up', '--config', join(dir, 'up.toml'), ...args], {
      stdio: 'pipe',
    });
    children.push(this.child);
    this.child.stderr.setEncoding('utf8').on('data', (chunk: string) => {
      const lines = (this.#rest + chunk).split('\n');
      this.#rest = lines.pop() ?? '';
      for (const line of lines) if (line.startsWith('{')) this.events.push(JSON.parse(line) as Record<string, unknown>);
      for (const wake of this.#wake.splice(0)) wake();
    });
    this.ended = new Promise((resolve) => this.child.once('close', resolve));
  }

  async event(name: string, where: Record<string, unknown> = {}, nth = 1): Promise<Record<string, unknown>> {
    for (;;) {
      const matches = this.events.filter(
        (event) => event['event'] === name && Object.entries(where).every(([key, value]) => event[key] === value),
      );
      const found = matches[nth - 1];
      if (found !== undefined) return found;
      await new Promise<void>((resolve) => this.#wake.push(resolve));
    }
  }
}

/** Returns whether a process has ended. A zombie counts as ended. */
export function isGone(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return /^\d+ \(.*\) Z/.test(readFileSync(`/proc/${pid}/stat`, 'utf8'));
  } catch {
    return true;
  }
}

/** Writes the configuration file that {@link Up} uses. */
export function config(text: string): void {
  writeFileSync(
    join(dir, 'up.toml'),
    `state_dir = "state"\nsocket = ${JSON.stringify(join(dir, 'run', 'b.sock'))}\n${text}`,
  );
}
