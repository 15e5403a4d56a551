/** Runs in every test file, and leaves the file's wall and CPU time in its metadata for the closing reporter. */
import { readFileSync } from 'node:fs';
import { afterAll } from 'vitest';
import type { FileCost } from '../fixtures/harness/suite-record.js';

declare module 'vitest' {
  interface TaskMeta {
    cost?: FileCost;
  }
}

const TICKS_PER_SEC = 100;

/** Of this worker and the descendants that were waited for. Detached hosts and containers are not counted. */
function cpuSec(): number {
  const { user, system } = process.cpuUsage();
  const own = (user + system) / 1e6;
  if (process.platform !== 'linux') return own;
  const stat = readFileSync('/proc/self/stat', 'utf8');
  const [childUser, childSystem] = stat
    .slice(stat.lastIndexOf(')') + 2)
    .split(' ')
    .slice(13, 15);
  return own + (Number(childUser) + Number(childSystem)) / TICKS_PER_SEC;
}

const start = { wallMs: performance.now(), cpuSec: cpuSec() };

// biome-ignore lint/correctness/noEmptyPattern: vitest requires a destructuring pattern here
afterAll(({}, file) => {
  file.meta.cost = { wallSec: (performance.now() - start.wallMs) / 1000, cpuSec: cpuSec() - start.cpuSec };
});
