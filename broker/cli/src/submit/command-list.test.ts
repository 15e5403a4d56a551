import { execFileSync } from 'node:child_process';
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { commandBatch } from './command-batch.js';
import { splitWords } from './command-list.js';

const NO_ENV = { named: {}, templates: {} };
const batch = (text, words = [], env = NO_ENV) => commandBatch(text, words, env, {}).inputs;
const commands = (...args) => batch(...args).map(({ line, own }) => [line, ...own.command.argv]);

it('splits every line that it accepts as bash does', () => {
  const pieces = fc.constantFrom(...`a1é \t'"\\#$~{},.=-*;`, '..', "'a b'", '"c\\"d"');
  const lines = fc.sample(fc.array(pieces, { minLength: 1, maxLength: 7 }), { seed: 1, numRuns: 3_000 });
  const accepted = lines.flatMap((parts) => {
    const line = parts.join('');
    try {
      return [{ line, words: splitWords(line) }];
    } catch {
      return [];
    }
  });
  const script = accepted.map(({ line }) => `printf '<%s>' x ${line}\necho\n`).join('');
  const expected = execFileSync('bash', { input: script, encoding: 'utf8' }).split('\n');
  expect(accepted.length).toBeGreaterThan(500);
  for (const [at, { line, words }] of accepted.entries())
    expect(['x', ...words].map((word) => `<${word}>`).join(''), line).toBe(expected[at]);
});

it('takes a line as a command, as further arguments, or as the value of {}', () => {
  expect(commands('# first\r\n\r\necho "a b" # why\r\n\ufefftrue')).toEqual([
    [3, 'echo', 'a b'],
    [4, 'true'],
  ]);
  expect(commands('--rate 0.1', ['echo', 'x'])).toEqual([[1, 'echo', 'x', '--rate', '0.1']]);
  expect(commands(" #it's $& ", ['echo', '{}.out'])).toEqual([[1, 'echo', "#it's $&.out"]]);
  const [{ own }] = batch('7', ['echo'], { named: {}, templates: { SEED: '{}' } });
  expect(own).toMatchObject({ command: { argv: ['echo'] }, environment: { templates: { SEED: '7' } } });
});

it('names each bad line', () => {
  const text = 'true\necho a > b\nno-such-program\nA=1 true\necho \u201ca b\u201d\necho \u2013rate';
  expect(() => batch(text)).toThrow(
    /^line 2: > needs a shell.*\nline 3: .*no-such-program.*\nline 4: .*env NAME.*\nline 5: .*curved.*\nline 6: .*hyphen.*\nNo job/,
  );
});
