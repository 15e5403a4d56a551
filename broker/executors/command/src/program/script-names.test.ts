/** Real shells say whether a name arrives as text. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { fillArguments, type Values } from './arguments.js';
import { requireNamesAsText } from './script-names.js';

const folder = mkdtempSync(join(tmpdir(), 'rh-names-'));
writeFileSync(join(folder, 'a1'), '');
afterAll(() => rmSync(folder, { recursive: true }));

const NAMES = [
  ...[
    'plain.pdf',
    "Tom & Jerry's (1940).pdf",
    'offer $5.pdf',
    '100$ bill',
    '`echo x`',
    '$(echo x)',
    '"a"',
    'a\\b',
    'a\\\\b',
  ],
  ...['a\\', 'a[1]', 'a*', '{a,b}', '{a}', '#1', 'no#1', '~', 'é!😀', 'a;b', 'a\nb'],
];
/** Each prints the name. */
const QUOTED = [
  'printf %s "{file}"',
  "printf %s '{file}'",
  '# don\'t\nx=\'"\'; printf %s "{file}"',
  'printf %s "$(case a in a) printf %s \'{file}\';; esac)"',
  ': $((1 << 2))\nprintf %s "{file}"',
  ': <<-\'END\'\n"it\'s\n\tEND\nprintf %s "{file}"',
  'trap \'printf %s "{file}"\' EXIT',
  'if true; then eval "printf %s \'{file}\'"; fi',
  'env sh -c \'printf %s "{file}"\'',
];
const OTHERS = [
  'printf %s {file}',
  `printf %s "\${none:-{file}}"`,
  'x=`printf %s "{file}"`; printf %s "$x"',
  'tr -d "\\n" <<END\n{file}\nEND',
];

function problemOf([program, ...templates]: string[], values: Values, inputs: string[] = []): string | undefined {
  try {
    requireNamesAsText({ program, templates, inputs }, values, '/in');
    return undefined;
  } catch (error) {
    return error.message;
  }
}

const accepted = (script: string, shell: string) => NAMES.filter((file) => !problemOf([shell, '-c', script], { file }));
const arrives = (script: string, shell: string, file: string) =>
  spawnSync(shell, fillArguments(['-c', script], { file }, '/'), { cwd: folder, encoding: 'utf8' }).stdout === file;

test.each(QUOTED)('exactly the names that arrive are accepted in %j', (script) => {
  expect(accepted(script, 'bash')).toEqual(NAMES.filter((file) => arrives(script, 'bash', file)));
});

test.each(OTHERS)('only names that arrive are accepted in %j', (script) => {
  const names = accepted(script, 'bash');
  expect(names).toEqual(expect.arrayContaining(['plain.pdf', 'no#1', 'é!😀']));
  expect(names.filter((file) => !arrives(script, 'bash', file))).toEqual([]);
});

const BAD = { file: '$5', out: '$5', scene: '$5', log: '$5', title: '$5', script: 'echo $5' };

test.each([
  [['sh', '-c', 'gzip < {file} > {out}; rm {file}'], '"$1" for {file} and "$2" for {out}', '"sh", "{file}", "{out}"'],
  [['/bin/bash', '-euo', 'pipefail', '-lc', 'wc "$0" "{scene}"', 'a'], '"$1" for {scene}', '"{scene}"'],
  [
    ['env', 'SHELL=/bin/sh', 'dash', '-c', '--', 'wc "$1" {log:path}', 'sh', 'a'],
    '"$2" for {log:path}',
    '"{log:path}"',
  ],
  [['fish', '-c', 'wc "{file}"'], '$argv[1] for {file}', '"{file}"'],
])('%j fails with a remedy that keeps its arguments', (command, edits, values) => {
  expect(problemOf(command, BAD, ['scene'])).toContain(
    `write ${edits} in the task's script, and append ${values} to its`,
  );
});

test('the remedy says that the quotes around the placeholders must go', () => {
  expect(problemOf(['sh', '-c', `cat "{file}" > '{out}.txt'`], BAD)).toContain('no other quotes around "$1" or "$2"');
});

test.each([
  [['sh', '-c', 'gzip < "$1" > "$2"', 'sh', '{file}', '{out}']],
  [['sh', '-c', 'wc "$@"', 'sh', '-c', '{file}']],
  [['sh', '-c', "sh -c 'wc \"$1\"' sh '{file}'"]],
  [['sh', '-c', '{script} "{title}" {{out}}']],
  [['sh', 'pack.sh', '-c', '{file}']],
  [['gzip', '-c', '{file}']],
])('%j runs', (command) => expect(problemOf(command, BAD)).toBeUndefined());

test("only the watched name is checked in a value that also has the watch's own code", () => {
  const problem = (name: string) =>
    problemOf(['sh', '-c', '{script}'], { script: `wc "$HOME/${name}" | sort`, 'reelhost.names': [name] });
  expect([problem('a b'), problem('a $5')]).toEqual([undefined, expect.stringContaining('sh would read "$"')]);
});
