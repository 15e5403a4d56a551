/** Samples the memory of real processes, with a fake clock. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import { readPeakMemory } from '@reelhost/daemon/output/peak-memory';
import { outputDirOf } from '@reelhost/daemon/output/pieces';
import { processMemoryBytes } from '@reelhost/daemon/platform/memory';
import { requires, Scope, until } from '@reelhost/fixtures/harness';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ownerMarker } from './marker.js';
import { PeakMemory } from './memory-sampler.js';

const MIB = 1_048_576;
const JOB = 'a'.repeat(32);
/** Forks three workers that share 100 MiB with it, and prints their pids. All end with its input. */
const HOLD = `import os, sys
data = b"x" * (100 << 20)
pids = [os.fork() or os._exit(len(os.read(0, 1))) for _ in range(3)]
print(pids, flush=True)
os.read(0, 1)
`;

async function start() {
  const scope = new Scope();
  const stateDir = await scope.tempDir('peak');
  mkdirSync(outputDirOf(stateDir));
  const child = spawn('python3', ['-c', HOLD], { detached: true });
  onTestFinished(() => {
    child.stdin.end();
    return scope.close();
  });
  const workers = JSON.parse((await once(child.stdout, 'data'))[0]);
  const stored = () => readPeakMemory(outputDirOf(stateDir), JOB, 0);
  return { leader: child.pid, workers, peak: new PeakMemory(stateDir, JOB), stored };
}

test.runIf(requires('linux', 'python'))('sees what is held for five seconds, and shared pages once', async () => {
  const { leader, peak, stored } = await start();
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'performance'] });
  const end = peak.watch({ leader, marker: ownerMarker() });
  onTestFinished(() => {
    end();
    vi.runOnlyPendingTimers();
    vi.useRealTimers();
  });
  vi.advanceTimersByTime(5_000);
  expect(Math.floor((await until(stored)) / (20 * MIB))).toBe(5);
});

test.runIf(requires('linux', 'python'))('counts no page twice when workers exit during a sample', async () => {
  const { leader, workers, peak, stored } = await start();
  // The call measures the first worker at once, and the other processes in later turns of the event loop.
  const sample = peak.sample([...workers, leader]);
  for (const pid of workers) process.kill(pid, 'SIGKILL');
  while (processMemoryBytes(workers) > 0);
  await sample;
  expect(stored()).toBeGreaterThan(100 * MIB);
  expect(stored()).toBeLessThan(120 * MIB);
});
