import { expect, test } from 'vitest';
import { shellScriptWarnings } from './shell-scripts.js';

const warningsOf = (command: string[]) => shellScriptWarnings([{ name: 't', command, inputs: ['scene'] }]);

test.each([
  [['sh', '-c', 'gzip < {file} > {out}; rm {file}'], '{file} and {out}'],
  [['/bin/bash', '-lc', 'wc "{file}"'], '{file}'],
  [['bash', '-euo', 'pipefail', '-c', "date > '{out}'"], '{out}'],
  [['env', 'A=b', 'dash', '-c', '-e', '--', 'cat {file}'], '{file}'],
  [['sh', '-c', 'cat {scene} {log:path}'], '{scene} and {log:path}'],
])('%j gives a name to the shell as code', (command, names) => {
  expect(warningsOf(command)).toMatchObject([{ message: expect.stringContaining(`has ${names} inside`) }]);
});

test.each([
  [['sh', '-c', 'gzip < "$1" > "$2"', 'sh', '{file}', '{out}']],
  [['sh', '-c', 'wc "$@"', 'sh', '-c', '{file}']],
  [['sh', '-c', `file=$0; echo "\${file}" {{out}}`, '{file}']],
  [['sh', '-c', '{script}']],
  [['bash', '--norc', '{file}']],
  [['sh', 'pack.sh', '-c', '{file}']],
  [['gzip', '-c', '{file}']],
])('%j gets no warning', (command) => {
  expect(warningsOf(command)).toEqual([]);
});

test.each([
  [
    ['bash', '-eo', 'pipefail', '-c', 'cat {file} | gzip > {out}'],
    '"$1" for {file} and "$2" for {out}',
    '"sh", "{file}", "{out}"',
  ],
  [['sh', '-c', 'gzip < "$0" > {out}', '{file}'], '"$1" for {out}', '"{out}"'],
  [['sh', '-c', 'gzip < "$1" > {out}', 'sh', '{file}'], '"$2" for {out}', '"{out}"'],
])('the remedy for %j keeps its options and arguments', (command, edits, values) => {
  const fix = expect.stringContaining(`write ${edits} in the script, and append ${values} to the command`);
  expect(warningsOf(command)).toMatchObject([{ fix }]);
});
