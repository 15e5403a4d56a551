import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, onTestFinished, test, vi } from 'vitest';
import { StopSignal } from './stop-signal.js';

function start(stopSignal: StopSignal, tree = {}) {
  const child = spawn('sleep', ['600']);
  const exit = once(child, 'exit');
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await exit;
  });
  const onSent = vi.fn();
  stopSignal.register(child.pid, { marker: '', ...tree }, onSent);
  return { child, exit, onSent };
}

test('each program gets the signal once, also one that starts after the stop has begun', async () => {
  const stopSignal = new StopSignal('SIGUSR2');
  const early = start(stopSignal);
  stopSignal.send();
  stopSignal.send();
  const late = start(stopSignal);
  for (const { exit, onSent } of [early, late]) {
    expect(await exit).toEqual([null, 'SIGUSR2']);
    expect(onSent).toHaveBeenCalledOnce();
  }
});

test('a program that has exited or is being cancelled gets none', async () => {
  const stopSignal = new StopSignal('SIGUSR2');
  const [exited, cancelled] = [start(stopSignal), start(stopSignal, { isTerminating: true })];
  exited.child.kill();
  await exited.exit;
  stopSignal.send();
  for (const { onSent } of [exited, cancelled]) expect(onSent).not.toHaveBeenCalled();
});
