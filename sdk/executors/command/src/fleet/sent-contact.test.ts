import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { GatewayContact } from '@reelhost/daemon/internal';
import { expect, it, onTestFinished } from 'vitest';
import { SentContact } from './sent-contact.js';

it('trusts the record of an answer only once a job from before the restart has come', async () => {
  const stateDir = mkdtempSync(`${tmpdir()}/contact-`);
  onTestFinished(() => rmSync(stateDir, { recursive: true }));
  new GatewayContact(stateDir, 'http://right.example').answered();
  const waits = async (gateway) => {
    const contact = new SentContact(gateway, async (id) => (id === 'old' ? 1 : Date.now()));
    const isKnown = async (jobId) => (await contact.for({ jobId, terms: { sessionsDir: `${stateDir}/s` } })).isKnown;
    return [await isKnown('new'), await isKnown('old'), await isKnown('new')];
  };
  expect(await waits('http://right.example')).toEqual([false, true, true]);
  expect(await waits('http://wrong.example')).toEqual([false, false, false]);
});
