/** Provides fixtures for tests of `[notify] on`, including a clock that jumps forward whenever the host is idle. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { SkippingClock } from '@reelhost/fixtures/harness';
import { expect } from 'vitest';
import { readUpStatus } from '../src/client/state-dir/status-file.js';
import { test as base, eventually, type Owner } from './owner.js';

const COMMAND = ['sh', '-c', 'echo "$1" >> ~/notices', 'sh', '{state}|{id}|{what}'];
export const table = (on: string[], keys = '') =>
  `[notify]\ncommand = ${JSON.stringify(COMMAND)}\non = ${JSON.stringify(on)}\ninterval_sec = 3600\n${keys}\n`;
export const notices = (owner: Owner) =>
  readFileSync(join(owner.dir, 'notices'), { encoding: 'utf8', flag: 'a+' }).split('\n').filter(Boolean);
export const submit = (owner: Owner, ...words: string[]) => owner.ok('submit', '--no-outputs', ...words);

class HostTime {
  readonly #clock: SkippingClock;

  constructor(private readonly owner: Owner) {
    this.#clock = new SkippingClock(owner.dir);
    Object.assign(owner.env, this.#clock.env);
  }

  pass(ms: number) {
    return this.#skip(this.#clock.pause(ms));
  }

  during(work: Promise<unknown>) {
    return this.#skip(work);
  }

  untilNotices(count: number) {
    return this.#skip(eventually(() => expect(notices(this.owner).length).toBeGreaterThanOrEqual(count)));
  }

  #skip(work: Promise<unknown>) {
    const daemons = [];
    // The list of daemons is refreshed, because components start and stop while time is skipped.
    const findDaemons = () => {
      const up = readUpStatus(this.owner.places.stateDir);
      const pids = [up?.pid, ...(up?.parts ?? []).map(({ pid }) => pid)].filter(Boolean);
      daemons.splice(0, daemons.length, ...pids.map((pid) => ({ pid, signal: (name) => signal(pid, name) })));
      return false;
    };
    return this.#clock.skipDuring(work, daemons, findDaemons);
  }
}

function signal(pid: number, name: string): void {
  try {
    process.kill(pid, name);
  } catch {
    // The process has just ended.
  }
}

export const test = base.extend<{ time: HostTime }>({ time: ({ owner }, use) => use(new HostTime(owner)) });

/** Cancels `count` jobs, which fails the `dependents` of the last one. @returns the ids of the dependents */
export async function cancelled(owner: Owner, count: number, dependents = 0): Promise<string[]> {
  return owner.ask(async (client) => {
    const job = { task: 'unserved', args: {} };
    const handles = await Promise.all(Array.from({ length: count }, () => client.enqueue(job)));
    const after = [handles.at(-1).jobId];
    const failing = await Promise.all(Array.from({ length: dependents }, () => client.enqueue({ ...job, after })));
    await Promise.all(handles.map((handle) => handle.cancel()));
    return failing.map(({ jobId }) => jobId);
  });
}
