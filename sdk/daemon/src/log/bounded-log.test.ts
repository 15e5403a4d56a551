import { expect, it } from 'vitest';
import { boundedLog } from './bounded-log.js';
import { createLog } from './daemon-log.js';

it('counts an event that comes too often, and writes the others', () => {
  let now = 0;
  const lines: Record<string, unknown>[] = [];
  const write = (line: string): void => {
    const { event, at, of, lines: count } = JSON.parse(line) as Record<string, unknown>;
    lines.push(JSON.parse(JSON.stringify({ event, at, of, lines: count })) as Record<string, unknown>);
  };
  const log = boundedLog(createLog('test', 'info', { write }), () => now);
  for (let at = 0; at < 5_000; at += 1) log.info({ event: 'op.started', at });
  for (let at = 0; at < 5_000; at += 1) log.debug({ event: 'op.looked', at });
  log.warn({ event: 'broker.lost' });
  expect(lines).toHaveLength(1_001);
  now += 60_000;
  log.info({ event: 'op.started', at: 5_000 });
  expect(lines.slice(1_001)).toEqual([
    { event: 'log.shortened', of: 'op.started', lines: 4_000 },
    { event: 'op.started', at: 5_000 },
  ]);
});
