/** After an op, no process of its sandbox is left. Only bubblewrap can show that without a search of all processes. */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { requires, until } from '@reelhost/fixtures/harness';
import { markedProcesses } from '@reelhost/session-ops/process/marker';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { openMediaKit } from '../media-session.test-kit.js';
import { noSandbox } from './sandbox.js';
import { makeSandbox, selectionParts } from './sandbox.test-kit.js';

const SHORT = '-f lavfi -i sine=d=0.1 -y tone.wav';
const ENDLESS = '-re -f lavfi -i sine -y tone.wav';
const kit = requires('linux', 'system-ffmpeg') ? await openMediaKit(process.env, 'off') : undefined;
afterAll(() => kit?.close());

/** Returns a function that counts the listings of /proc since now. */
function countListings(): () => number {
  const readdir = vi.spyOn(fs, 'readdirSync');
  syncBuiltinESMExports();
  onTestFinished(() => {
    readdir.mockRestore();
    syncBuiltinESMExports();
  });
  return () => readdir.mock.calls.filter(([path]) => path === '/proc').length;
}

for (const [name, isThere] of [
  ['bubblewrap', requires('bubblewrap')],
  ['landlock', requires('landlock')],
  ['none', true],
] as const)
  describe.runIf(kit !== undefined && isThere)(`with the sandbox ${name}`, () => {
    let sandbox = noSandbox;
    beforeAll(async () => {
      if (name !== 'none') sandbox = await makeSandbox(name, await selectionParts(kit.folder));
    });

    it(`the end of ffmpeg ${name === 'bubblewrap' ? 'needs no' : 'starts a'} search of all processes`, async () => {
      const session = await kit.session();
      const listings = countListings();
      // Leave out the memory watch, which also lists /proc while a slow program runs.
      const resources = Object.assign(Object.create(kit.services.resources), { watch: () => () => undefined });
      expect(await session.ffmpeg(SHORT, { services: { sandbox, resources } })).toMatchObject({ exitCode: 0 });
      expect(listings() > 0).toBe(name !== 'bubblewrap');
    });

    it('a timeout leaves no ffmpeg, even a suspended one', async () => {
      const session = await kit.session();
      const ended = session.ffmpeg(ENDLESS, { services: { sandbox } }, { timeoutSec: 2 }).catch((error) => error.code);
      await until(() => fs.existsSync(`${session.dir}/tone.wav`));
      const running = markedProcesses(kit.owner).filter(({ pid }) => commandOf(pid) === 'ffmpeg');
      expect(running).toHaveLength(1);
      process.kill(running[0].pid, 'SIGSTOP');
      expect(await ended).toBe('timeout');
      expect(markedProcesses(kit.owner)).toEqual([]);
    });
  });

function commandOf(pid: number): string {
  return fs.readFileSync(`/proc/${pid}/comm`, 'utf8').trim();
}
