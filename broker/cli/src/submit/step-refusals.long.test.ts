/** Scripts without `set -e`, which go on after reelhost has refused one of their steps. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Owner } from '../../tests/owner.js';

const LIMITS = ['max_steps=3', 'max_step_depth=1', 'extension_max_args_bytes=65536'].flatMap((limit) => [
  '--limit',
  limit,
]);
const CONFIG = `[broker]\nargs = ${JSON.stringify(LIMITS)}\n[[task]]\nname = "say"\ncommand = ["echo", "{word}"]\noutputs = []\n`;
const owner = new Owner();
beforeAll(() => owner.up(CONFIG), 90_000);
afterAll(() => owner.run('stop', '--now', '--wait').then(() => owner.leave()), 90_000);

const has = (name: string) => existsSync(join(owner.dir, name));
const submit = (script: string) =>
  owner.ok(
    'submit',
    '--no-outputs',
    '--',
    'sh',
    '-c',
    `step() { reelhost submit --no-outputs --step "$@"; }\n${script}`,
  );
const LARGE = 'reelhost submit --step large say word="$(printf %070000d 0)"';

describe('a script that goes on is done', () => {
  it('with a warning, after it has repeated a step that had succeeded', async () => {
    const id = await submit('for i in a b; do step once -- sh -c "echo >>once"; done; wc -l <once');
    const { code, err } = await owner.run('wait', id);
    expect([code, err]).toEqual([0, expect.stringContaining('a second step named "once" was refused')]);
    expect((await owner.ended(id)).result.stdout).toBe('1\n');
  });

  it('after a failed step', async () => {
    expect(await owner.ended(await submit('step bad -- false; echo finished'))).toMatchObject({ state: 'completed' });
  });

  it('after a step has changed on a retry', async () => {
    const id = await submit('step notify -- echo $$; test -e again || { touch again; exit 1; }');
    expect((await owner.ended(id)).state).toBe('discarded');
    await owner.ok('retry', id);
    const { code, err } = await owner.run('wait', id);
    expect([code, err]).toEqual([0, expect.stringContaining('its arguments have changed')]);
  });

  it('if the step that met a limit is accepted later', async () => {
    expect(await owner.ended(await submit(`${LARGE} || reelhost submit --step large say word=small`))).toMatchObject({
      state: 'completed',
    });
  });
});

describe('a script that goes on fails as step_unfinished', () => {
  it('after a repeated name, and so does its retry', async () => {
    const id = await submit('for i in a b; do step convert -- touch $i; done; echo finished');
    const error = { type: 'step_unfinished', message: expect.stringContaining('a second step "convert" was refused') };
    expect(await owner.ended(id)).toMatchObject({ state: 'discarded', error });
    expect([has('a'), has('b')]).toEqual([true, false]);
    await owner.ok('retry', id);
    expect(await owner.ended(id)).toMatchObject({ state: 'discarded', attempt: 2, error });
  });

  it.for([
    ['a second try of a failed step', 'step try -- false || step try -- false', 'a second step "try"'],
    ['too many steps', 'for i in 1 2 3 4; do step $i -- true; done', 'step "4" was refused: a job has at most 3'],
    ['large arguments', LARGE, 'step "large" was refused: args are larger'],
    ['a long name', 'step "$(printf %0129d 0)" -- true', 'could not store one of its steps'],
  ])('after %s', async ([, script, message]) => {
    const { error } = await owner.ended(await submit(`${script}; echo finished`));
    expect(error).toMatchObject({ type: 'step_unfinished', message: expect.stringContaining(message) });
  });

  it('after a step that nests too deeply, and so fails the step around it', async () => {
    const { error } = await owner.ended(await submit("step outer -- sh -c 'reelhost submit --step in -- true; echo'"));
    expect(error.message).toMatch(/step "outer" failed: .*step "in" was refused: steps nest at most 1 deep/);
  });
});

it('refuses a long name outside a job', async () => {
  const { code, err } = await owner.run('submit', '--step', 'x'.repeat(129), '--', 'true');
  expect([code, err]).toEqual([2, expect.stringContaining('has 129 bytes; shorten it to 128')]);
});
