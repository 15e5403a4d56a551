/** How the Python of a task or a queued command buffers its output. */
import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { requires, until } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { User } from '../../tests/user.js';

const WAIT = { timeoutMs: 90_000 };
const user = new User();
afterAll(() => user.leave(), WAIT.timeoutMs);
const at = (name) => join(user.dir, name);

const LINES = 'import time\nfor n in range(50): print("line", n)\ntime.sleep(600)';
const FACTS = `import builtins, os, sys
print(sys.stdout.line_buffering, os.getenv("PYTHONUNBUFFERED"), getattr(builtins, "ran", None), "" in sys.path[1:])`;
// The host cannot avoid stopping a writer that has a busy thread.
const FRAMES = `import sys, threading
def spin():
    while True: pass
threading.Thread(target=spin, daemon=True).start()
for _ in range(4): sys.stdout.buffer.write(b"x" * 1000000)`;
const READER = 'dd bs=1 count=1 of=started 2>/dev/null; until [ -e go ]; do sleep 0.1; done; wc -c';
const VENV = at('venv/bin/python');
const TASKS = {
  plain: [['python3', '-c', LINES]],
  script: [['sh', '-c', 'python3 -c "$0" | cat', LINES]],
  step: [['reelhost', 'submit', '--step', 'print', '--', 'python3', '-c', LINES]],
  boxed: [[VENV, '-c', LINES], 'sandbox = true'],
  venv: [[VENV, '-c', FACTS]],
  boxed_venv: [[VENV, '-c', FACTS], 'sandbox = true'],
  unbuffered: [[VENV, '-c', FACTS], 'env = { PYTHONUNBUFFERED = "1" }'],
  buffered: [[VENV, '-c', FACTS], 'env = { PYTHONUNBUFFERED = "" }'],
  own_path: [['python3', '-c', 'import own; print(own.NAME)'], `env = { PYTHONPATH = "${at('lib')}" }`],
  mixed: [['python3', '-c', 'import sys; print("P6", end=" "); sys.stdout.buffer.write(b"data")']],
  redirected: [['sh', '-c', 'python3 -c "$0" > facts; cat facts', FACTS]],
  closed: [['sh', '-c', 'python3 -c pass >&-']],
  frames: [['sh', '-c', `python3 -c "$0" | (${READER})`, FRAMES]],
};
const resultOf = async (task) => JSON.parse(await user.ok('submit', '--wait', task));

describe.runIf(requires('linux', 'python'))("a task's Python", { timeout: 180_000 }, () => {
  beforeAll(() => {
    execFileSync('python3', ['-m', 'venv', '--without-pip', at('venv')]);
    const ask = 'import sysconfig; print(sysconfig.get_path("purelib"))';
    const packages = execFileSync(VENV, ['-c', ask], { encoding: 'utf8' }).trim().replace(user.dir, '');
    user.write(`${packages}/sitecustomize.py`, 'import builtins\nbuiltins.ran = getattr(builtins, "ran", 0) + 1');
    user.write('lib/own.py', 'NAME = "own"');
    const blocks = Object.entries(TASKS).map(
      ([name, [command, more = '']]) => `[[task]]\nname = "${name}"\ncommand = ${JSON.stringify(command)}\n${more}\n`,
    );
    user.write('home/config/config.toml', blocks.join(''));
  }, WAIT.timeoutMs);

  /** Debian's Python has a `sitecustomize` that hides the venv's, so the bare interpreter says what to expect. */
  const ranWithoutHost = () => execFileSync(VENV, ['-c', FACTS], { encoding: 'utf8', env: {} }).split(' ')[2];

  async function expectLive(...words) {
    const id = await user.ok('submit', ...words);
    let shown = '';
    user.start('follow', id).child.stdout.on('data', (text) => {
      shown += text;
    });
    await until(() => shown.includes('line 49'), WAIT);
    expect(shown.match(/line \d+/g)).toHaveLength(50);
    await user.ok('cancel', id);
  }

  it.each(['plain', 'script', 'step'])('shows its lines while it runs: %s', (task) => expectLive(task));

  it('shows the lines of a queued command that is Python or its script', async () => {
    await expectLive('--', 'python3', '-c', LINES);
    user.write('train.py', `#!/usr/bin/env python3\n${LINES}`, 0o700);
    await expectLive('--', './train.py');
  });

  it('keeps its own buffering for a file', async () => {
    expect((await resultOf('redirected')).stdout).toMatch(/^False None/);
  });

  it.each([
    ['no path', [], [], 'True None'],
    ['an empty path', ['--env', 'PYTHONPATH='], [], 'True None'],
    ['a path with a sitecustomize', ['--env', `PYTHONPATH=${at('custom')}`], [], 'True own'],
    ['a Python that ignores the path', [], ['-I'], 'False None'],
  ])("gives a queued command's children the submitter's variables: %s", async (_, flags, options, facts) => {
    user.write('custom/sitecustomize.py', 'import builtins\nbuiltins.ran = "own"');
    const program = `import builtins, os, sys
print(sys.stdout.line_buffering, getattr(builtins, "ran", None), flush=True)
os.system("env | grep PYTHONPATH")`;
    const out = await user.ok(
      'submit',
      '--follow',
      '--no-outputs',
      ...flags,
      '--',
      'python3',
      ...options,
      '-c',
      program,
    );
    expect(out.split('\n')).toEqual([facts, ...flags.slice(1)]);
  });

  it.each([
    ['venv', 'True None'],
    ['unbuffered', 'False 1'],
    ['buffered', 'False '],
  ])("follows the task's env, and runs the sitecustomize that it would run anyway: %s", async (task, facts) => {
    expect(await resultOf(task)).toEqual({ exitCode: 0, stdout: `${facts} ${ranWithoutHost()} False\n`, stderr: '' });
  });

  it.runIf(requires('bubblewrap'))('does both in a sandbox', async () => {
    await expectLive('boxed');
    const stdout = `True None ${ranWithoutHost()} False\n`;
    expect(await resultOf('boxed_venv')).toEqual({ exitCode: 0, stdout, stderr: '' });
  });

  it.each([
    ['own_path', 'own\n'],
    ['mixed', 'P6 data'],
    ['closed', ''],
  ])('is otherwise undisturbed: %s', async (task, stdout) => {
    expect(await resultOf(task)).toEqual({ exitCode: 0, stdout, stderr: '' });
  });

  it('loses no byte of a pipeline in a pause', async () => {
    const id = await user.ok('submit', 'frames');
    await until(() => existsSync(at('started')), WAIT);
    await user.ok('pause', '--now', '--wait');
    user.write('go');
    await user.ok('resume');
    expect(JSON.parse(await user.ok('wait', id)).stdout).toBe('3999999\n');
  });

  it('runs although its file cannot be stored, and gets that file again once it can', async () => {
    const folder = at('home/state/python');
    rmSync(folder, { recursive: true, force: true });
    user.write('home/state/python');
    expect(await resultOf('venv')).toMatchObject({ stdout: expect.stringMatching(/^False None/), stderr: '' });
    rmSync(folder);
    expect(await resultOf('venv')).toMatchObject({ stdout: expect.stringMatching(/^True None/) });
    expect(readdirSync(folder)).toContain('sitecustomize.py');
  });

  it("leaves another queued command its submitter's variables", async () => {
    expect(await user.ok('submit', '--follow', '--', 'sh', '-c', 'env | grep -c ^PYTHON; :')).toBe('0');
  });
});
