import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { GatewayContact } from '@reelhost/daemon/gateway/gateway-contact';
import { expect, it, onTestFinished } from 'vitest';
import { SentContact } from './sent-contact.js';

it('uses the record of an earlier gateway reply only after a job from before the restart has arrived', async () => {
  const stateDir = mkdtempSync(`${tmpdir()}/contact-`);
  onTestFinished(() => rmSync(stateDir, { recursive: true }));
  new GatewayContact(stateDir, 'http://right.example').answered(20_000);
  const waits = async (gateway, hostStartedAt = 30_000) => {
    const contact = new SentContact(
      gateway,
      async (id) => (id === 'old' ? 1 : 40_000),
      async () => hostStartedAt,
    );
    const isKnown = async (jobId) => (await contact.for({ jobId, terms: { sessionsDir: `${stateDir}/s` } })).isKnown;
    return [await isKnown('new'), await isKnown('old'), await isKnown('new')];
  };
  expect(await waits('http://right.example')).toEqual([false, true, true]);
  // Only the executor has restarted since the answer.
  expect(await waits('http://right.example', 10_000)).toEqual([true, true, true]);
  expect(await waits('http://wrong.example')).toEqual([false, false, false]);
});
