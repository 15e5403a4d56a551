/** The replay of a step whose standard output leads to a file. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { eventually, Owner } from '../../tests/owner.js';

const CONFIG = `[[task]]\nname = "script"\ncommand = ["sh", "script.sh"]\noutputs = []\nconcurrency = 8
[[task]]\nname = "score"\ncommand = ["echo", "7"]\noutputs = []`;
const owner = new Owner();
owner.write('bin/step', '#!/bin/sh\nexec reelhost submit --no-outputs --step "$@"\n', 0o700);
beforeAll(() => owner.up(CONFIG));
afterAll(() => owner.leave());

/** Runs a script, which fails at its end, and retries it. `again` exists only in the second attempt. */
async function retried(folder: string, script: string) {
  const path = (name: string) => join(owner.dir, folder, name);
  owner.write(join(folder, 'script.sh'), `${script}\ntest -e again`);
  const id = await owner.enqueue('script', {}, { cwd: path('') });
  await owner.ended(id);
  owner.write(join(folder, 'again'));
  await owner.ask((client) => client.retry(id));
  return { ...(await owner.ended(id)), id, path, read: (name: string) => readFileSync(path(name), 'utf8') };
}

describe.concurrent('a file that steps append to', () => {
  const LOOP = 'for n in 1 2; do step "train $n" -- echo same >> rows; done';
  const MANY = Array.from({ length: 200_000 }, (_, n) => `${n + 1}\n`).join('');

  test.for([
    ['has each row once', LOOP, 'same\nsame\n'],
    ['gets every row if the script has emptied it', `: > rows; ${LOOP}`, 'same\nsame\n'],
    [
      'gets a row whose place an equal row of another step has taken',
      ': > rows; test -e again && step late -- echo same >> rows; step early -- echo same >> rows',
      'same\nsame\n',
    ],
    [
      'has the rows of a step once although others lie between them',
      `step slow -- sh -c 'echo a; until grep -q b rows; do sleep 0.1; done; echo c' >> rows &
      until test -s rows; do sleep 0.1; done; step quick -- echo b >> rows; wait`,
      'a\nb\nc\n',
    ],
    [
      'gets the whole output again if its end has changed',
      'test -e again && sed -i s/200000/xxxxxx/ rows; step many -- seq 200000 >> rows',
      MANY.replace('200000', 'xxxxxx') + MANY,
    ],
    [
      'has the result of a task once',
      'reelhost submit --step score score >> rows',
      '{"exitCode":0,"stdout":"7\\n","stderr":""}\n',
    ],
  ])('%s', async ([name, script, rows]) => {
    const { state, read } = await retried(name, script);
    expect(state).toBe('completed');
    expect(read('rows') === rows, read('rows').slice(0, 200)).toBe(true);
  });
});

describe.concurrent("a file with a step's output", () => {
  const DUMP = "step dump -- printf 'name\\npassword\\n'";
  const REDACT = 'step redact -- sed -i /password/d dump';

  test.for([
    ['a later step', `${DUMP} > dump; ${REDACT}`],
    [
      'a nested step, to the same length',
      `${DUMP} > dump; step outer -- sh -c 'step redact -- sed -i s/password/PASSWORD/ dump; test -e again'`,
    ],
    ['a step that appends to it too', `{ ${DUMP}; ${REDACT}; } >> dump`],
  ])('fails the retry if it was rewritten by %s', async ([name, script]) => {
    const { id, error, path, read } = await retried(name, `exec 2> log; ${script}`);
    expect(error?.type).toBe('step_unfinished');
    expect(read('dump')).not.toContain('password');
    expect(read('log')).toContain(`${path('dump')} was rewritten during step "redact"`);
    expect(read('log')).toContain(`reelhost rerun ${id.slice(0, 8)}`);
  });

  test.for([
    ['a step has appended to it', `step more -- sh -c 'echo more >> dump'`, 'name\npassword\n'],
    ['a step has removed it', 'step pack -- gzip dump', 'name\npassword\n'],
    ['the script itself edits it', `sed -i /password/d dump; step touch -- touch dump`, 'name\n'],
    ['the next step is redirected to it', 'step other -- echo other > dump', 'other\n'],
    ['the step that rewrote it runs again', `step redact -- sh -c 'sed -i /password/d dump; test -e again'`, 'name\n'],
  ])('is written again if %s', async ([name, later, dump]) => {
    const { state, path, read } = await retried(name, `${DUMP} > dump; ${later}`);
    expect([state, read('dump'), existsSync(path('dump.gz'))]).toEqual(['completed', dump, later.includes('gzip')]);
  });
});

describe.concurrent('a step in the background', () => {
  const SLOW = `rm -f began over; step slow -- sh -c 'touch began; until test -e over; do sleep 0.1; done; test -e fixed' &
    until test -e began; do sleep 0.1; done`;

  test('is not blamed for a file that the script redirects again', async () => {
    const script = `touch fixed; step one -- echo 1 > last; test -e again || { ${SLOW}; }
      slow=$!; step two -- sh -c 'touch over; until test -e go; do sleep 0.1; done; echo 2' > last &
      test -e again || wait $slow; touch go; wait`;
    const { state, read } = await retried('reused', script);
    expect([state, read('last')]).toEqual(['completed', '2\n']);
  });

  test("is not blamed for a file that the script empties for another step's replay", async () => {
    const script = `if test -e again && ! test -e fixed; then
        touch fixed; ${SLOW}; : > own; touch over; wait; exit 1
      fi
      step quick -- echo 1 > own`;
    const { id, state, read } = await retried('parallel', script);
    expect(state).toBe('discarded');
    await owner.ask((client) => client.retry(id));
    expect([(await owner.ended(id)).state, read('own')]).toEqual(['completed', '1\n']);
  });
});

test('rows that a replay has left in place are still guarded against a rewrite', async () => {
  const script = `exec 2> log; step rows -- echo password >> rows
    if test -e again; then step redact -- sed -i /password/d rows; exit 1; fi`;
  const { id, read } = await retried('replayed', script);
  await owner.ask((client) => client.retry(id));
  await owner.ended(id);
  expect([read('rows'), read('log')]).toEqual(['', expect.stringContaining('rewritten during step "redact"')]);
});

test("the record of a job's redirections goes with the job", async () => {
  const { id } = await retried('removed', 'step one -- echo 1 >> rows');
  const record = join(owner.places.stateDir, 'output', `${id}.redirects`);
  expect(existsSync(record)).toBe(true);
  await owner.ok('remove', id);
  await eventually(() => expect(existsSync(record)).toBe(false));
});
