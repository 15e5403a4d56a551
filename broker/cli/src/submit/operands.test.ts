import { execFileSync } from 'node:child_process';
import { requires } from '@reelhost/fixtures/harness';
import { commandLine } from '@reelhost/protocol/internal';
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { countJobs } from './arguments.js';
import { readEnvFlags } from './job-variables.js';
import { readBatchOperands, readOperands } from './operands.js';

const argsOf = async (words, required = []) => (await readOperands('t', words))({ required }).text;

it.each([
  [[], [], '{}'],
  [['{"n":1.0}'], [], '{"n":1.0}'],
  [['a=1', 'b=x=y:=z', 'größe='], [], '{"a":"1","b":"x=y:=z","größe":""}'],
  [['n:=12345678901234567890', 'l:=["a"]', '__proto__=x'], [], '{"n":12345678901234567890,"l":["a"],"__proto__":"x"}'],
  [['my "file".txt', 'to=b'], ['file', 'to'], '{"to":"b","file":"my \\"file\\".txt"}'],
  [['https://a.test/?b=c'], ['url'], '{"url":"https://a.test/?b=c"}'],
])('reads %j', async (words, required, json) => {
  expect(await argsOf(words, required)).toBe(json);
});

it.each([
  [['a=1', 'a:=2'], [], 'for one job per value use --batch with a={}'],
  [['a:=yes'], [], 'needs JSON'],
  [['a:=1,"b":2'], [], 'needs JSON'],
  [['{"a":', '1}'], [], 'one JSON object'],
  [['x'], ['from', 'to'], 't from=… to=…'],
  [['x', 'y'], ['file'], 't file=…'],
])('refuses %j', async (words, required, message) => {
  await expect(argsOf(words, required)).rejects.toThrow(message);
});

it('takes the last --env of a name, and never quotes a value in an error', () => {
  expect(readEnvFlags(['A=1', 'PATH=x', 'A=b=c', 'PATH'])).toEqual({
    named: { PATH: process.env['PATH'] },
    templates: { A: 'b=c' },
  });
  expect(() => readEnvFlags(['my key=hunter2'])).toThrow(/^(?!.*hunter2)--env takes/);
  expect(() => readEnvFlags(['constructor'])).toThrow('not set here');
});

it('counts the lines that are not blank', () => {
  expect(countJobs('\n{}\r\n \t\n {} \r{}')).toBe(3);
});

it.runIf(requires('program:bash'))('shows a command as bash reads it', () => {
  const word = fc.string({ unit: fc.constantFrom(...'a0 \'"\\$`*~#!{,}\n\t\x1b\u0085é') });
  const words = fc.sample(word, { seed: 1, numRuns: 300 });
  const echoed = execFileSync('bash', ['-c', `printf '%s\\0' ${commandLine(words)}`], { encoding: 'utf8' });
  expect(echoed.split('\0').slice(0, -1)).toEqual(words);
  expect(commandLine(['make', '-j8', 'CC=clang', 'a b'])).toBe("make -j8 CC=clang 'a b'");
});

it('puts any line of a batch into the values, where it stays text', () => {
  const argsFor = readBatchOperands('t', ['{}', 'out=a/{}-{}.png', 'n:=1']);
  const lines = fc.string({ unit: fc.constantFrom('a', '=', ':=', '{}', '"', '\\', '$&', '-', '[', ' ', '😀') });
  const property = fc.property(lines, (line) => {
    expect(argsFor({ required: ['file'] })(line).value()).toEqual({ file: line, out: `a/${line}-${line}.png`, n: 1 });
  });
  fc.assert(property);
});

it('takes a line as one JSON value after :=, and refuses a batch without {}', () => {
  const argsFor = readBatchOperands('t', ['frame:={}']);
  expect(argsFor({ required: [] })('17').text).toBe('{"frame":17}');
  expect(() => argsFor({ required: [] })('1,"out":"x"')).toThrow('needs JSON');
  expect(() => readBatchOperands('t', ['frame=1'])).toThrow('put {} where each line goes');
  expect(() => readBatchOperands('t', ['{"frame":{}}'])).toThrow('use --jsonl');
});
