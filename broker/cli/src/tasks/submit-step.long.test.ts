/** `--step` and plain waits in scripts that run as jobs of a real host. */
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { requires, until } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { User } from '../../tests/user.js';

const CONFIG = `
[broker]
args = ["--limit", "max_output_bytes=1048576"]
[resources]
gpu = 1
disk = 1
[[task]]
name = "script"
command = ["sh", "-e", "{file}"]
outputs = []
[[task]]
name = "greet"
command = ["sh", "-c", 'echo >> greeted; echo "hello $0"', "{who}"]
outputs = []
`;
/** `step NAME [FLAG…] -- COMMAND` */
const PRELUDE = 'step() { reelhost submit --no-outputs --step "$@"; }\n';
const gate = (name) => `while ! test -e ${name}; do sleep 0.1; done`;

let user: User;
let scripts = 0;
const path = (name) => join(user.dir, name);
const read = (name) => readFileSync(path(name), 'latin1');
const appears = (name) => until(() => existsSync(path(name)), { timeoutMs: 90_000 });
function script(text) {
  user.write(`script-${++scripts}`, PRELUDE + text);
  return `script-${scripts}`;
}
const queue = (text, ...flags) => user.ok('submit', '--no-outputs', ...flags, '--', 'sh', '-e', script(text));
/** The job's end: `result`, or `error`. */
const end = async (id) => JSON.parse((await user.run('wait', id, '--json')).out);
const again = async (id) => JSON.parse((await user.run('retry', id, '--wait', '--json')).out);

beforeAll(() => {
  user = new User(CONFIG);
});
afterAll(() => user.leave(), 90_000);

describe('a step', { timeout: 240_000 }, () => {
  it('passes bytes through, and replays them without running or keeping anything', async () => {
    user.write('bytes', Buffer.from(Array.from({ length: 700_000 }, (_, at) => (at * 7) % 251)));
    user.write('tool', '#!/bin/sh\necho >> ran; printf warning >&2; cat bytes; rm tool\n', 0o700);
    const id = await queue(`
      SECRET=$$ step big -- ./tool 2> err | { sleep 1; cat > out; }
      step early -- sh -c 'seq 100000; echo >> ended' | head -1
      reelhost submit --step task greet you
      test -e pass`);
    const first = await end(id);
    expect(first.error.details.stdout).toBe('1\n{"exitCode":0,"stdout":"hello you\\n","stderr":""}\n');
    expect([read('out') === read('bytes'), read('err')]).toEqual([true, 'warning']);
    for (const name of ['out', 'err']) rmSync(path(name));
    user.write('pass');
    expect((await again(id)).result).toEqual({ exitCode: 0, stdout: first.error.details.stdout, stderr: '' });
    expect([read('out') === read('bytes'), read('err')]).toEqual([true, 'warning']);
    expect(['ran', 'ended', 'greeted'].map(read)).toEqual(['\n', '\n', '\n']);
    const orders = () => readdirSync(path('home/state/commands')).filter((name) => name.includes('.'));
    await until(() => orders().every((name) => name.endsWith('.command')), { timeoutMs: 90_000 });
    expect(orders()).toHaveLength(3);
  });

  it('ends as its command does, inside and outside a job, and gives the output of the last attempt only', async () => {
    const text = `
      step code -- sh -c 'echo out; printf oops >&2; exit 7' || echo $?
      step signal -- sh -c 'kill -USR2 $$' || echo $?
      step flaky --retries 1 -- sh -c 'if rm tried 2>&-; then echo good; else echo bad; touch tried; exit 1; fi'`;
    const stdout = `out\n7\n${process.platform === 'darwin' ? 159 : 140}\ngood\n`;
    const stderr = [
      'oops',
      'reelhost: step "code" failed: sh exited with code 7: oops',
      'reelhost: step "signal" failed: sh was killed by SIGUSR2\n',
    ].join('\n');
    expect((await end(await queue(text))).result).toEqual({ exitCode: 0, stdout, stderr });
    expect(await user.spawn('sh', '-e', script(text)).ended).toEqual({ code: 0, out: stdout, err: stderr });
  });

  it('is refused if its work has changed or its name is taken', async () => {
    user.write('version', '1');
    const id = await queue(`
      v=$(cat version); mkdir -p "in-$v"
      step argv -- true $v 2>> refused || :
      step env --env V=$v -- true 2>> refused || :
      echo $v | step stdin --stdin - -- true 2>> refused || :
      (cd "in-$v"; step cwd -- true) 2>> refused || :
      V=$v step same --timeout \${v}h -- true 2>> refused
      test $v = 2
      step same -- true`);
    await end(id);
    expect(read('refused')).toBe('');
    user.write('version', '2');
    const { error } = await again(id);
    expect(error.message).toMatch(/exited with code 2: .*already used step "same"; give each step its own name/);
    const changed =
      /^reelhost: step "(\w+)" has already succeeded with other arguments; its folder, .*reelhost rerun/gm;
    expect(Array.from(read('refused').matchAll(changed), ([, name]) => name)).toEqual(['argv', 'env', 'stdin', 'cwd']);
  });

  it('prints nothing of a recorded output that is no longer whole', async () => {
    const id = await queue('step cut -- head -c 3000000 /dev/zero > cut || :; exit 1');
    await end(id);
    const { error } = await again(id);
    expect(error.details.stderr).toMatch(/^reelhost: step "cut" has succeeded, but its output is no longer whole.*\n$/);
    expect(read('cut')).toBe('');
  });

  it('outlasts a restart of the broker and a signal, and is joined', async () => {
    const id = await queue(
      `reelhost submit --no-outputs --step slow -- sh -c 'echo one; echo >> begun; ${gate('go')}; echo two' &
       echo $! > pid.tmp; mv pid.tmp pid; wait $!`,
      '--retries=1',
    );
    await appears('begun');
    await appears('pid');
    await user.ok('restart', 'broker');
    const pid = Number(read('pid'));
    rmSync(path('pid'));
    process.kill(pid, 'SIGTERM');
    await appears('pid');
    await user.ok('restart', 'broker');
    user.write('go');
    expect((await end(id)).result.stdout).toBe('one\ntwo\n');
    expect(read('begun')).toBe('\n');
  });

  it("reaches its job's host whatever the variables say, from a task and from a command", async () => {
    const text = 'export REELHOST_HOME=$PWD/other; unset TAY_SOCKET_PATH; step a -- echo here';
    expect((await end(await queue(text))).result.stdout).toBe('here\n');
    expect((await end(await user.ok('submit', 'script', script(text)))).result.stdout).toBe('here\n');
    expect(existsSync(path('other'))).toBe(false);
  });

  it('says what to do about a deadlock, and about flags that it cannot have', async () => {
    const { error } = await end(await queue('step a --uses disk -- true', '--uses', 'gpu'));
    expect(error.message).toMatch(/step "a" needs disk=1.*all resources of its steps or none/);
    for (const words of [
      'submit --queue q -- true',
      'submit --priority 1 -- true',
      'submit --batch - -- true',
      'run --detach -- -i a.wav b.wav',
      'run -- -i a.wav -f wav -',
    ]) {
      const [command, ...rest] = words.split(' ');
      const { code, err } = await user.run(command, '--step', 'a', ...rest);
      expect([code, err]).toEqual([2, expect.stringContaining('--step')]);
    }
  });

  it.runIf(requires('system-ffmpeg'))('of run is replayed with its log, although its input is gone', async () => {
    await user.ok('run', '--', '-f', 'lavfi', '-i', 'sine=d=0.2', 'a.wav');
    const id = await queue(`
      reelhost run --step copy -- ffmpeg -i a.wav -af volumedetect b.wav 2> log
      rm -f a.wav
      reelhost run --step lost -- ffmpeg -i c.wav d.wav`);
    const { error } = await end(id);
    expect(error.message).toMatch(/step "lost" failed: .*c\.wav/);
    const log = read('log');
    expect(log).toContain('mean_volume');
    user.write('c.wav', readFileSync(path('b.wav')));
    expect((await again(id)).result.stdout).toMatch(/^b\.wav, .*\nd\.wav, /);
    expect(read('log')).toBe(log);
  });
});

describe('the name of a job', { timeout: 240_000 }, () => {
  it('comes from --name, or from a watched file however it is called', async () => {
    const id = await user.ok('submit', '--name', 'nightly build', '--no-outputs', '--', 'true');
    await end(id);
    expect(await user.job(await user.ok('rerun', id))).toMatchObject({ name: 'nightly build' });
    user.write(`inbox/${'ä'.repeat(100)}/a\tb${'ü'.repeat(100)}`, 'x');
    const flags = ['--task', 'greet', '--args', '{"who":"{in}"}', '--subfolders', '--once', '--settle', '1s'];
    await user.ok('watch', 'inbox', ...flags);
    expect(await user.ok('jobs', '--json')).toContain(`"${'ä'.repeat(100)}/a?b${'ü'.repeat(25)}"`);
  });
});

describe('a plain wait within a job', { timeout: 240_000 }, () => {
  it('fails if it can never end, and cancels what Ctrl-C would', async () => {
    const id = await queue(`
      reelhost submit --wait -- touch never 2> why || echo $?
      other=$(reelhost submit --no-outputs -- touch later)
      reelhost wait $other --timeout 2s 2>&- || echo $?
      reelhost follow $other 2>> why || echo $?`);
    expect((await end(id)).result.stdout).toBe('1\n6\n1\n');
    expect(read('why').match(/would wait forever for job \w{8}: all slots .*--step/g)).toHaveLength(2);
    await appears('later');
    expect(existsSync(path('never'))).toBe(false);
  });

  it.runIf(requires('system-ffmpeg'))('fails during a stop, while steps go on', async () => {
    const id = await queue(`
      touch waits; ${gate('stopping')}
      reelhost submit --wait greet you 2> during || echo $?
      reelhost run -- ffmpeg -f lavfi -i sine=d=0.1 e.wav 2>> during || echo $?
      step last -- echo ran`);
    await appears('waits');
    await user.ok('stop');
    user.write('stopping');
    await user.ok('stop', '--wait');
    expect((await end(id)).result.stdout).toBe('1\n1\nran\n');
    expect(read('during').match(/would wait forever .*is stopping/g)).toHaveLength(2);
  });
});
