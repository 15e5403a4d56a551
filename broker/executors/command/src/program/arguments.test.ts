import { commandTaskProblem } from '@reelhost/daemon/tasks/command-task';
import { sessionTaskKey } from '@reelhost/sdk';
import fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { readInvocation } from '../task/options.js';
import { fillArguments, PathList, parseValues } from './arguments.js';
import { StderrLog } from './stderr-log.js';

const fill = (template, json) => fillArguments([template], parseValues(json), '/in');

test.each([
  ['{a}', '{"a":"my file; $(id) *"}', 'my file; $(id) *'],
  ['{a}', '{"a":""}', ''],
  ['{a}.{b}', '{"a":"{b}$&","b":true}', '{b}$&.true'],
  ['{a} {b}', '{"a":1180591620717411303424,"b":1.0}', '1180591620717411303424 1.0'],
  ['--gain={a}', '{"a":-3e0}', '--gain=-3e0'],
  ['-{a}', '{"a":9}', '-9'],
  ['{größe}', '{"größe":"\\u00e4\\"1\\\\"}', 'ä"1\\'],
  ['{a:path}', '{"a":"-x/"}', '/in/-x/'],
  ['{a:path}', '{"a":"/x"}', '/x'],
  [`{{a}} {} {print $1} \${HOME}`, '{}', `{a} {} {print $1} \${HOME}`],
  [
    `{a.b} {{a.b}} {after.txt} {after} {{uses.gpu}} \${uses.gpu}`,
    '{"after":1}',
    `{a.b} {{a.b}} {after.txt} 1 {uses.gpu} \${uses.gpu}`,
  ],
  ['{"x":{"n":{a}}}', '{"a":1}', '{"x":{"n":1}}'],
])('fills %s from %s', (template, json, argument) => {
  expect(fill(template, json)).toEqual([argument]);
});

test.each([
  ['{a}', '{"a":"--help"}', 'reads as an option'],
  ['{a}', '{"a":-9}', 'reads as an option'],
  ['{a}{b}', '{"a":"","b":"-x"}', 'args.b would start'],
  ['{a}-x', '{"a":""}', 'reads as an option'],
  ['--{a}', '{"a":"delete"}', 'would name an option'],
  ['{file}', '{"fiel":"x"}', 'args.file is missing (the job has "fiel")'],
  ['{constructor}', '{}', 'is missing'],
  ['{a}', '{"a":null}', 'not null'],
  ['{a}', '{"a":["x"]}', 'not an array'],
  ['{a}', '{"a":"\\u0000"}', 'NUL'],
  ['{a:path}', '{"a":""}', 'is empty'],
])('refuses %s from %s', (template, json, message) => {
  expect(() => fill(template, json)).toThrow(message);
});

test('only a number that the owner has allowed for its argument may start with -', () => {
  const filled = (template, a) => fillArguments([template], { a, b: a }, '/', { a: [[-10, -1e-7]] })[0];
  for (const a of ['-10', '-2.5', '-1e-7']) expect([filled('{a}', a), filled('{a}dB', a)]).toEqual([a, `${a}dB`]);
  for (const a of ['-11', '-0', '-', '-x', '--1', '-1x', '-1 ', '-1\n'])
    expect(() => filled('{a}', a), a).toThrow('as an option');
  for (const template of ['{b}', '{a}{b}']) expect(() => filled(template, '-1')).toThrow('as an option');
  expect(() => filled('-{a}', '-1')).toThrow('would name an option');
  expect(() => filled('{a}-1', '')).toThrow('as an option');
});

test('any text arrives unchanged as one argument, or is refused', () => {
  const texts = fc.string({ unit: fc.constantFrom('-', ' ', '"', '\\', '1', 'e', '\n', '\0', '{a}', '😀') });
  fc.assert(
    fc.property(texts, (a) => {
      const json = JSON.stringify({ before: a, n: 1, a });
      if (a.startsWith('-') || a.includes('\0')) expect(() => fill('{a}', json)).toThrow('args.a');
      else expect(fill('{a}', json)).toEqual([a]);
    }),
    { seed: 1, numRuns: 300 },
  );
});

test('a task cannot take the key of remote work, or let a job choose the program', () => {
  expect(commandTaskProblem(sessionTaskKey('video.compile'), ['true'])?.key).toBe('name');
  expect(commandTaskProblem('x', ['/bin/{a}'])?.key).toBe('command');
});

test('flags after -- belong to the program, and a default needs its placeholder', () => {
  expect(readInvocation(['--task=x', '--working-dir=/w', '--', './p', '--check', '--'], {})).toMatchObject({
    task: { program: '/w/p', templates: ['--check', '--'] },
  });
  expect(() => readInvocation(['--task=x', '--defaults={"b":1}', '--check', '--', 'p', '{a}'], {})).toThrow('no {b}');
});

test('the log has the last state of a progress bar, and both ends of a flood', () => {
  const lines = [];
  const log = new StderrLog((line) => lines.push(line));
  for (const byte of Buffer.from('1%\r50%\r\x1b[32mgrün\x1b[0m\r\n')) log.feed(Buffer.of(byte));
  log.feed(Buffer.from(`${'x'.repeat(9_000)}\n${'noise\n'.repeat(997)}last`));
  log.end();
  expect(lines).toHaveLength(601);
  expect([lines[0], lines[1].length, lines[500], lines[600]]).toEqual(['grün', 1_000, '[400 lines omitted]', 'last']);
});

test.each(['\n', '\r', '\r\n', ' \n', 'x\r', 'x\r \n'])('a flood of %j takes a bounded number of steps', (unit) => {
  const lines = [];
  const log = new StderrLog((line) => lines.push(line));
  const flood = Buffer.from(unit.repeat(30_000));
  log.feed(Buffer.concat([Buffer.from('first\n'), flood]));
  // Each step trims a string.
  const trim = vi.spyOn(String.prototype, 'trim');
  log.feed(flood);
  const steps = trim.mock.calls.length;
  trim.mockRestore();
  expect(steps).toBeLessThan(1_000);
  log.feed(Buffer.from(`\rlast${'\n'.repeat(50)}`));
  log.end();
  expect([lines[0], lines.at(-1), log.latest]).toEqual(['first', 'last', 'last']);
});

test('an argument with a list of inputs is repeated for each path', () => {
  const values = { a: new PathList(['/x y', '/z']), none: new PathList([]), n: '1' };
  expect(fillArguments(['{a}', '{none}', '-I{a}:{n}'], values, '/')).toEqual(['/x y', '/z', '-I/x y:1', '-I/z:1']);
  expect(() => fillArguments(['{a}{none}'], values, '/')).toThrow('only one can be an array');
});
