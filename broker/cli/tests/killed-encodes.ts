/**
 * Kills encodes as the kernel does when memory runs out. The outputs are named like chunks, so that
 * `ChunkHost.holdFrom` can make these encodes wait too.
 */
import { writeFileSync } from 'node:fs';
import { until } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, beforeEach, expect } from 'vitest';
import { ChunkHost, SELDOM } from './chunk-host.js';

export const host = new ChunkHost('[[executor]]\nname = "ffmpeg"\nstop_sec = 1\n');
export const NONE = 99;
export const KILLED = { type: 'memory_limit', retryable: false, details: { reason: 'killed' } };
export const encode = (n: number): string => `-- -y -i in.mp4 out/chunk-${n}-.mp4`;
export const shown = async (id: string): Promise<string> => (await host.reelhost(`jobs ${id}`)).out;
export const untilShown = (id: string, text: string): Promise<unknown> =>
  until(async () => (await shown(id)).includes(text), SELDOM);

export async function started(n: number, flags = ''): Promise<string> {
  const { out: id } = await host.reelhost(`run --detach ${flags}${encode(n)}`);
  await host.untilStarted(n);
  return id;
}

export async function kill(n: number, start = 1): Promise<void> {
  await host.untilStarted(n, start);
  process.kill(host.starts(n)[start - 1] as number, 'SIGKILL');
}

export async function victim(n: number, flags = ''): Promise<string> {
  const id = await started(n, flags);
  await kill(n);
  await untilWaiting(id);
  return id;
}

export async function untilWaiting(id: string): Promise<void> {
  await until(async () => /waiting for memory|failed/.test(await shown(id)), SELDOM);
  expect(await shown(id)).toContain('waiting for memory');
}

export async function finish(...ids: string[]): Promise<void> {
  host.holdFrom(NONE);
  expect(await host.reelhost('wait --timeout 2m', ...ids)).toMatchObject({ code: 0 });
}

/** Makes each test of the calling suite begin with an empty ledger, and with every encode held at its start. */
export function holdEncodes(): void {
  beforeAll(() => {
    host.keepLedger();
    host.makeVideo('in.mp4', 2);
  });
  beforeEach(() => {
    writeFileSync(host.path('ledger'), '');
    host.holdFrom(0);
  });
}

afterAll(() => host.close());
