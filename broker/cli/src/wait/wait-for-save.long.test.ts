/** While the program of a cancelled job saves its work, `wait` goes on waiting, and `jobs` says so. */
import { requires } from '@reelhost/fixtures/harness';
import { describe, expect } from 'vitest';
import { eventually, type Owner, test } from '../../tests/owner.js';

const SAVER = `trap 'until [ -e go ]; do sleep 0.2; done; sleep 1; echo saved >> runs; exit' TERM
echo began >> runs; while :; do sleep 0.2; done`;
const task = (command: readonly string[]) =>
  `[[task]]\nname = "train"\ncommand = ${JSON.stringify(command)}\noutputs = []\n`;
const TRAIN = task(['sh', '-c', SAVER]);
const BIN = new URL('../../bin/reelhost.js', import.meta.url).pathname;
const SCRIPT = task([process.execPath, BIN, 'submit', '--step', 'fit', '--', 'sh', '-c', SAVER]);

async function cancelled(owner: Owner, config: string) {
  await owner.up(config);
  const id = await owner.enqueue('train', {}, { cwd: owner.dir });
  await eventually(() => expect(owner.runs()).toEqual(['began']));
  await owner.ask((client) => client.cancel(id));
  return id;
}

describe.runIf(requires('linux')).concurrent('during a save', () => {
  test.for([
    ['a task', TRAIN],
    ['a step', SCRIPT],
  ])('of %s, wait waits and jobs says so', async ([, config], { owner }) => {
    const id = await cancelled(owner, config);
    const wait = owner.start('wait', id);
    const limited = await owner.start('wait', id, '--timeout', '2s').ended;
    expect(limited.err).toContain('the job continues');
    expect(await owner.ok('jobs')).toContain('cancelled, still stopping');
    expect(await owner.ok('jobs', id)).toContain('its program is still stopping');
    owner.write('go');
    expect((await wait.ended).code).toBe(1);
    expect(owner.runs()).toEqual(['began', 'saved']);

    const late = await owner.start('wait', id).ended;
    expect(late).toMatchObject({ code: 1, err: expect.stringContaining('cancelled') });
    expect(late.err + (await owner.ok('jobs')) + (await owner.ok('jobs', id))).not.toContain('stopping');
  });

  test('submit --wait waits although another command has cancelled its job', async ({ owner }) => {
    await owner.up(TRAIN);
    const submit = owner.start('submit', '--wait', 'train');
    await eventually(() => expect(owner.runs()).toEqual(['began']));
    const [{ id }] = JSON.parse(await owner.ok('jobs', '--json')).jobs;
    await owner.ask((client) => client.cancel(id));
    owner.write('go');
    expect((await submit.ended).code).toBe(1);
    expect(owner.runs()).toEqual(['began', 'saved']);
  });

  test('wait does not wait for the save of another job', async ({ owner }) => {
    await cancelled(owner, TRAIN);
    const other = await owner.enqueue('train', {}, { cwd: owner.dir });
    await owner.ok('cancel', other);
    expect((await owner.start('wait', other).ended).code).toBe(1);
    expect(await owner.ok('jobs', other)).not.toContain('stopping');
    owner.write('go');
    await eventually(() => expect(owner.runs()).toEqual(['began', 'saved']));
  });
});
