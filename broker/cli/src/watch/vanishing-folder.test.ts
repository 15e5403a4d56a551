/** What a watch counts if its folder goes between a listing and the search for writers. */
import { closeSync, mkdirSync, openSync, renameSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { onStopSignal } from '@reelhost/daemon/process/stop-signals';
import { requires } from '@reelhost/fixtures/harness';
import { expect, test, vi } from 'vitest';
import { dir } from '../../tests/host.js';
import { readWatches } from '../client/state-dir/watch-status.js';
import { writtenNow } from './scan/writers.js';
import { watch } from './watch.js';

vi.mock('./scan/writers.js', { spy: true });
vi.mock('@reelhost/daemon/process/stop-signals');

test.runIf(requires('linux'))('an unfinished upload that goes with its folder is not left', async () => {
  const [folder, stateDir] = [join(dir, 'in'), join(dir, 'state')];
  mkdirSync(folder);
  const upload = openSync(join(folder, 'upload'), 'w');
  writeSync(upload, 'half');
  let stop = (): void => undefined;
  vi.mocked(onStopSignal).mockImplementation((handler) => {
    stop = () => handler('SIGTERM');
    return () => undefined;
  });
  const real = await vi.importActual<typeof import('./scan/writers.js')>('./scan/writers.js');
  let hasGone = false;
  vi.mocked(writtenNow).mockImplementation((files, search) => {
    if (files.length > 0 && !hasGone) {
      hasGone = true;
      renameSync(folder, join(dir, 'card'));
      closeSync(upload);
    }
    return real.writtenNow(files, search);
  });

  const socket = join(dir, 'none.sock');
  const ended = watch({ folder, task: 't', at_once: 1, settle_sec: 0.05, attached: true, stateDir, socket });
  await vi
    .waitFor(() => expect(readWatches(stateDir)).toMatchObject([{ isDiskFault: true }]), { timeout: 20_000 })
    .finally(() => stop());
  await ended;
  expect(readWatches(stateDir)).toMatchObject([{ left: 0, reason: `${folder} no longer exists` }]);
});
