/** Which signals reach a queued command. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { requires } from '@reelhost/fixtures/harness';
import { afterAll, describe, expect, it } from 'vitest';
import { User } from '../../tests/user.js';

const user = new User();
afterAll(() => user.leave(), 90_000);
const WAIT = { timeout: 60_000 };
const text = (name) => (existsSync(join(user.dir, name)) ? readFileSync(join(user.dir, name), 'utf8') : '');

describe.runIf(requires('linux'))('a queued command', () => {
  it('gets one SIGTERM and time to save at stop --now', async () => {
    const script =
      'trap "echo TERM >> notes" TERM; echo ready > notes; sleep 60 & wait; sleep 0.3; echo saved >> notes';
    await user.ok('submit', '--', 'sh', '-c', script);
    await expect.poll(() => text('notes'), WAIT).toBe('ready\n');
    await user.ok('stop', '--now', '--wait');
    expect(text('notes')).toBe('ready\nTERM\nsaved\n');
  });
});
