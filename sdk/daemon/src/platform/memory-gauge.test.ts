/** Real processes, which the test moves from one state to the next between two polls. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { requires, Scope } from '@reelhost/fixtures/harness';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { MemoryGauge } from './memory-gauge.js';
import { processTable } from './processes.js';

const MIB = 1 << 20;
/** One copy of the parent's memory fits, and two do not. */
const LIMIT = 100 * MIB;
const PARENT = 'import os, time\nheld = bytearray(b"x") * (64 << 20)\n';

/** Runs `code` in a process of 64 MiB until it has printed a line and has a child. Returns both pids. */
async function family(code: string): Promise<[number, number]> {
  const scope = new Scope();
  onTestFinished(() => scope.close());
  const python = spawn('python3', ['-c', PARENT + code], { cwd: await scope.tempDir('gauge'), detached: true });
  const parent = Number(python.pid);
  scope.defer('family', () => void process.kill(-parent, 'SIGKILL'));
  await once(createInterface(python.stdout), 'line');
  const childOf = (): number => [...processTable()].find(([, facts]) => facts.parent === parent)?.[0] ?? 0;
  await vi.waitUntil(childOf, { timeout: 20_000 });
  return [parent, childOf()];
}

/** Whether each of these polls finds too much. */
function breaches(...polls: number[][]): boolean[] {
  const gauge = new MemoryGauge();
  return polls.map((members) => {
    gauge.poll(members);
    return gauge.confirm(0) > LIMIT;
  });
}

describe.runIf(requires('linux', 'python'))('the memory of a process tree', { timeout: 60_000 }, () => {
  const forked = (work: string): string => `if os.fork() == 0:\n  ${work}\n  print(flush=True)\ntime.sleep(60)`;

  it('leaves out a child of vfork for as long as it has not started its program', async () => {
    const blocks = '[(os.POSIX_SPAWN_OPEN, 0, "fifo", os.O_RDONLY, 0)]';
    const code = `os.mkfifo("fifo")\nprint(flush=True)\nos.posix_spawnp("true", ["true"], {}, file_actions=${blocks})`;
    const both = await family(code);
    await vi.waitFor(() => expect(breaches(both, both, both)).toEqual([false, false, false]), { timeout: 20_000 });
  });

  it("counts a fork that has overwritten its parent's pages from its second poll on", async () => {
    const both = await family(forked('held[::4096] = b"y" * len(held[::4096])'));
    expect(breaches([both[0]], both, both)).toEqual([false, false, true]);
  });

  it('counts at once what a new child has beyond its parent, and all of one whose parent does not count', async () => {
    const both = await family(forked('more = b"y" * (80 << 20)'));
    expect([breaches(both), breaches([both[1]])]).toEqual([[true], [true]]);
  });
});
