/** A command that waits for a broker says why that cannot start. */
import { chmodSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { test } from '../../../tests/owner.js';

const CONFIG =
  '[restart]\nfirst_pause_ms = 2000\nmax_pause_ms = 2000\nmax_deaths = 1000\n[[task]]\nname = "say"\ncommand = ["echo", "hello"]\n';
/** Root obeys a file's mode only without this capability. */
const AS_USER = process.getuid() === 0 ? ['setpriv', '--bounding-set=-dac_override', '--inh-caps=-dac_override'] : [];

test('submit and jobs name a read-only journal once, and continue after its repair', async ({ owner }) => {
  owner.configure(CONFIG);
  const submit = () => owner.spawn(...AS_USER, 'reelhost', 'submit', 'say', '--wait');
  expect(await submit().ended).toMatchObject({ code: 0, err: expect.not.stringContaining('cannot start') });
  await owner.ok('stop', '--wait');
  const { stateDir } = owner.places;
  chmodSync(join(stateDir, 'broker.sqlite'), 0o400);

  const submitting = submit();
  await submitting.says('the broker cannot start');
  const listing = owner.start('jobs');
  await listing.says('the broker cannot start');
  for (const name of readdirSync(stateDir).filter((each) => each.startsWith('broker.sqlite')))
    chmodSync(join(stateDir, name), 0o600);
  for (const { code, err } of [await submitting.ended, await listing.ended]) {
    expect(err.match(/cannot start.*/g)).toEqual([expect.stringMatching(/readonly|EACCES/)]);
    expect(code).toBe(0);
  }
  expect((await submitting.ended).out).toContain('hello');
});
