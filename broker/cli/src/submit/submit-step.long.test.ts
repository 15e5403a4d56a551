/** `--step` and plain waits in scripts that run as jobs of a real host. */
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { repositoryRoot, requires, until } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { User } from '../../tests/user.js';

const CONFIG = `
[broker]
args = ["--limit", "max_output_bytes=1048576", "--limit", "max_step_output_bytes=8MiB"]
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
      reelhost submit --step args greet $v > /dev/null 2>> refused || :
      V=$v step same --timeout \${v}h -- true 2>> refused
      test $v = 2
      step same -- true`);
    await end(id);
    expect(read('refused')).toBe('');
    user.write('version', '2');
    const { error } = await again(id);
    expect(error.message).toMatch(/exited with code 2: .*already used step "same"; give each step its own name/);
    const changed =
      /^reelhost: step "\w+" has already succeeded with other arguments: (.*); restore .*reelhost rerun [0-9a-f]{8}/gm;
    expect(Array.from(read('refused').matchAll(changed), ([, what]) => what)).toEqual([
      'argument 1 was "1" and is now "2"',
      'the value of --env V has changed',
      'the content of --stdin has changed',
      `its folder was "${path('in-1')}" and is now "${path('in-2')}"`,
      expect.stringMatching(/^argument who was "?1"? and is now "?2"?$/),
    ]);
  });

  it('gives all of a large output to a reader that begins after its end, and at a replay', async () => {
    const id = await queue(`
      step dump -- sh -c 'seq 900000; head -c 12000000 /dev/zero >&2; echo >> dumped' 2> /dev/null |
        { ${gate('dumped')}; cksum; }
      exit 1`);
    const { out } = await user.spawn('sh', '-c', 'seq 900000 | cksum').ended;
    expect((await end(id)).error.details.stdout).toBe(out);
    expect((await again(id)).error.details.stdout).toBe(out);
    expect(read('dumped')).toBe('\n');
  });

  it('says at its first run that its output is over the limit, and replays none of it', async () => {
    const id = await queue('step cut -- head -c 9000000 /dev/zero > cut || :; exit 1');
    expect((await end(id)).error.details.stderr).toMatch(/step "cut" .* 8388608 bytes \(max_step_output_bytes\)/);
    const { error } = await again(id);
    expect(error.details.stderr).toMatch(/^reelhost: step "cut" has succeeded, but its output is no longer whole.*\n$/);
    expect(read('cut')).toBe('');
  });

  it('fails a script that ignores a replay without output, also within another step', async () => {
    const inner = script('step large -- head -c 9000000 /dev/zero | cksum; test -e second');
    const id = await queue(`step inner -- sh ${inner} 2> /dev/null`);
    await end(id);
    user.write('second');
    expect((await again(id)).error).toBeDefined();
    expect(await user.ok('jobs', id, '--json')).toContain('did not get the whole output');
  });

  it('fails a script whose replayed failure lacks its output, and then runs that step again', async () => {
    const id = await queue(`
      step diff -- sh -c 'if test -e small; then echo new; else head -c 9000000 /dev/zero; fi; exit 1' > patch || :
      step past -- true
      touch passed; ${gate('small')}`);
    await appears('passed');
    await user.ok('cancel', id);
    user.write('small');
    expect((await again(id)).error?.type).toBe('step_unfinished');
    expect([(await again(id)).result?.exitCode, read('patch')]).toEqual([0, 'new\n']);
  });

  it.each([
    ['error', '>&2', undefined],
    ['output', '', 'step_unfinished'],
  ])('replays a stopped step whose standard %s was too large to keep', async (name, redirect, error) => {
    const id = await queue(`
      reelhost submit --no-outputs --step noisy -- sh -c 'head -c 9000000 /dev/zero ${redirect}; echo last; touch ${name}.up; sleep 600' > ${name}.got 2>/dev/null &
      if test -e ${name}.go; then wait; else ${gate(`${name}.up`)}; kill $!; wait; fi
      step fallback -- true
      touch ${name}.passed; ${gate(`${name}.go`)}`);
    await appears(`${name}.passed`);
    await user.ok('cancel', id);
    user.write(`${name}.go`);
    const ended = await again(id);
    expect([ended.error?.type, read(`${name}.got`) === 'last\n']).toEqual([error, error === undefined]);
  });

  it('leaves its input to the script, and warns only of a pipe that may still bring some', async () => {
    const id = await queue(`
      seq 2 > two; mkfifo idle
      while read n; do step "loop $n" -- echo $n; done < two
      seq 2 | step passed --stdin - -- sort -r
      step closed -- cat < /dev/null
      step idle -- cat <> idle
      step dropped -- sort < two 2> dropped || echo failed`);
    const { stdout, stderr } = (await end(id)).result;
    expect(stdout).toBe('1\n2\n2\n1\nfailed\n');
    expect(stderr).toMatch(/^warning: step "idle" does not get this standard input; .*--stdin -.*\n$/);
    expect(read('dropped')).toMatch(/step "dropped" failed: .*--stdin -.*<\/dev\/null\n$/);
  });

  it("gives the reference's script with pipes the result of plain commands, without a warning", async () => {
    const guide = readFileSync(join(repositoryRoot(), 'docs/reference/steps.md'), 'utf8');
    user.write('pipes', /^```bash pipes\n(.*?)^```$/ms.exec(guide)[1], 0o700);
    for (const name of ['a', 'b c']) user.write(`photos/${name}`, name);
    const { out: stdout } = await user.spawn('cksum', 'photos/b c', 'photos/a').ended;
    expect((await end(await queue('./pipes; gunzip < sums.gz'))).result).toEqual({ exitCode: 0, stdout, stderr: '' });
  });

  it('is replayed after its --at, which the log notes, and says why it still needs its --stdin', async () => {
    user.write('list', 'x');
    const id = await queue('step timed --at 2001-01-01 -- echo ran; step fed --stdin list -- rm list; exit 1');
    await end(id);
    const { stdout, stderr } = (await again(id)).error.details;
    expect(stdout).toBe('ran\n');
    expect(stderr).toMatch(/cannot read list: .*step "fed" needs its --stdin for a replay too/);
    expect((await user.ok('jobs', id, '--log')).match(/step "\w+" is replayed/g)).toEqual(['step "timed" is replayed']);
    const plain = await user.run('submit', '--at', '2001-01-01', '--', 'true');
    expect([plain.code, plain.err]).toEqual([2, expect.stringContaining('That time has passed')]);
  });

  it('that has failed and was then skipped is named by jobs ID', async () => {
    const id = await queue(`[ -e half ] || step make -- sh -c 'touch half; exit 1'`);
    await end(id);
    await again(id);
    expect(await user.ok('jobs', id)).toMatch(/^done.*\nnote: step "make" never succeeded/m);
  });

  it('is not repeated by watch --retry, unless the file has changed', async () => {
    const text = `${PRELUDE}step first -- sh -c 'echo >> firsts'; test -e mended`;
    user.write('scripts/a', text);
    const watch = async (...flags) =>
      (await user.run('watch', 'scripts', '--task', 'script', '--once', '--settle', '100ms', ...flags)).code;
    expect([await watch(), await watch('--retry'), read('firsts')]).toEqual([1, 1, '\n']);
    user.write('scripts/a', `${text}\n`);
    expect([await watch('--retry'), read('firsts')]).toEqual([1, '\n\n']);
    user.write('mended');
    expect([await watch('--retry'), read('firsts')]).toEqual([0, '\n\n']);
  });

  it('runs in a new job when watch --retry allows more time', async () => {
    user.write('timed/a', `${PRELUDE}step first -- true; exit 1`);
    const watch = async (...flags) => {
      const { out } = await user.run('watch', 'timed', '--task', 'script', '--once', '--settle', '100ms', ...flags);
      return /"job":"(\w+)"/.exec(out)[1];
    };
    const first = await watch('--timeout', '1h');
    expect(await watch('--retry', '--timeout', '1h')).toBe(first);
    expect(await watch('--retry', '--timeout', '2h')).not.toBe(first);
  });

  it('runs in a new job when watch --retry finds that a corrected script has changed it', async () => {
    user.write('corrected/a', `${PRELUDE}. ./pipeline`);
    const watch = async (...flags) =>
      (await user.run('watch', 'corrected', '--task', 'script', '--once', '--settle', '100ms', ...flags)).code;
    user.write('pipeline', 'step first -- echo wrong > word; exit 1');
    expect(await watch()).toBe(1);
    user.write('pipeline', 'step first -- echo right > word');
    expect([await watch('--retry'), read('word')]).toEqual([0, 'right\n']);
  });

  it('outlasts a restart of the broker', async () => {
    const id = await queue(`step slow -- sh -c 'echo one; echo >> begun; ${gate('go')}; echo two'`);
    await appears('begun');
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

  it.runIf(requires('system-ffmpeg'))('of run says that its log is gone, and which argument has changed', async () => {
    user.write('source', 'sine=d=0.1');
    const id = await queue('reelhost run --step measure -- ffmpeg -f lavfi -i $(cat source) -f null -; exit 1');
    await end(id);
    rmSync(path(`home/state/output/${(await user.job(id)).steps[0].id}`), { recursive: true });
    expect((await again(id)).error.message).toContain('step "measure" has succeeded, but its log is no longer kept');
    user.write('source', 'sine=d=0.2');
    expect((await again(id)).error.message).toContain('argument 4 was "sine=d=0.1" and is now "sine=d=0.2"');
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

  it('of watch --once fails if it can never end, and leaves the file queued', async () => {
    user.write('nested/a', 'touch watched');
    const id = await user.ok('submit', 'script', script('reelhost watch nested --task script --once --settle 100ms'));
    expect((await end(id)).error.message).toMatch(/would wait forever for job \w{8}: all slots/);
    await appears('watched');
  });

  it.runIf(requires('system-ffmpeg'))('is served during a stop, as a step is', async () => {
    const id = await queue(`
      touch waits; ${gate('stopping')}
      reelhost submit --wait greet you 2> during >&2 || echo $?
      reelhost run -- ffmpeg -f lavfi -i sine=d=0.1 e.wav 2>> during >&2 || echo $?
      step last -- echo ran`);
    await appears('waits');
    await user.ok('stop');
    user.write('stopping');
    await user.ok('stop', '--wait');
    expect((await end(id)).result.stdout).toBe('ran\n');
    expect([existsSync(path('e.wav')), read('during')]).toEqual([true, expect.not.stringContaining('stopping')]);
  });
});

it('advises a rerun of the outermost job when a nested step has changed', async () => {
  const inner = script('step inner -- echo "$(cat nested-word)"; exit 1');
  user.write('nested-word', 'old');
  const id = await user.ok('submit', 'script', script(`step outer -- sh -e ${inner}`));
  await user.run('wait', id);
  user.write('nested-word', 'new');
  await user.ok('retry', id);
  await user.run('wait', id);
  const { out, err } = await user.run('follow', id);
  expect(/afresh: reelhost rerun (\w+)/.exec(out + err)?.[1]).toBe(id.slice(0, 8));
});
