/** Shows each warning about a set-up on a single host. The extended setup-warnings.long.test.ts has the details. */
import { appendFileSync, copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { requires } from '@reelhost/fixtures/harness';
import { expect } from 'vitest';
import { eventually, python, test } from '../../tests/owner.js';
import { ignoredTableWarnings } from '../client/health/ignored-tables.js';
import { readUpStatus } from '../client/state-dir/status-file.js';
import { readConfig } from '../config/config.js';
import { LOCAL_HOST } from '../config/local-host-config.js';
import { hostPaths } from '../config/paths.js';
import { checkWork } from '../doctor/work-checks.js';

const STT = fileURLToPath(new URL('../../tests/stt.py', import.meta.url));

test.runIf(requires('python'))('each mistake gets its warning, and the host stays healthy', async ({ owner }) => {
  const { stateDir } = owner.places;
  const script = join(owner.dir, 'stt.py');
  copyFileSync(STT, script);
  owner.write('home/state/broker.sqlite', 'This is no database. '.repeat(100));
  await owner.up(python('stt').replace(STT, script));
  await eventually(async () =>
    expect(await owner.status()).toMatchObject({ state: 'healthy', warnings: [{ code: 'journal_lost' }] }),
  );
  await eventually(() => expect(readUpStatus(stateDir).scripts).toHaveLength(1));
  const up = readUpStatus(stateDir);
  const { file } = up.source;
  const checks = async () => checkWork(await readConfig(hostPaths({ config: file })));
  const ignoredOnDemand = () => ignoredTableWarnings({ ...up, config: LOCAL_HOST }, stateDir);
  expect(await owner.run('submit', 'stt', 'name=a')).toMatchObject({ code: 0, err: '' });
  expect(await checks()).toEqual([]);
  expect(await ignoredOnDemand()).toEqual([]);

  appendFileSync(script, '# edited\n');
  const watch = `[[watch]]\nfolder = "${owner.dir}/absent"\nout = "${owner.dir}/done"\npreset = "web-1080p"\n`;
  appendFileSync(file, watch);
  expect(await owner.run('submit', 'stt', 'name=b')).toMatchObject({
    code: 0,
    err: expect.stringMatching(/^warning: .*: reelhost reload\nwarning: .*: reelhost restart stt\n$/),
  });
  expect(await checks()).toMatchObject([{ state: 'warn', message: expect.stringContaining('absent does not exist') }]);
  expect(await ignoredOnDemand()).toMatchObject([{ code: 'config_ignored' }]);
  expect(await ignoredTableWarnings(up, stateDir)).toEqual([]);
});
