import { realpathSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import { Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, it } from 'vitest';
import { MANY_FILES } from './local-names.js';
import { prepareFolder } from './work-folder.js';

const scope = new Scope();
afterEach(() => scope.close());

it("exposes many inputs through their folder, unless that holds the host's keys and source cache", async () => {
  const cwd = realpathSync(await scope.tempDir('shown'));
  makePrivateFolder(join(cwd, 'home'));
  const inputs = Array.from({ length: MANY_FILES }, (_, at) => `home/${at}.png`);
  for (const name of inputs) writeFileSync(join(cwd, name), '');
  const shown = (folder, stateDir) =>
    prepareFolder(
      join(cwd, folder),
      { inputs, outputs: [], model: { files: [] } },
      { cwd, given: {} },
      join(cwd, stateDir),
    ).map(({ name }) => name);
  expect(shown('one', 'home-state')).toEqual(['home']);
  expect(shown('two', 'home/.local/state')).toEqual(inputs);
});
