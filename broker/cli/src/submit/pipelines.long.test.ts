/** Units, results of dependencies and cleanup, against a real host with command tasks. */
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { requires, until } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { User } from '../../tests/user.js';

const task = (name, rest) => `[[task]]\nname = "${name}"\noutputs = []\n${rest}\n`;
const CONFIG = [
  '[resources]\ngpu = ["0", "1"]\n',
  task(
    'train',
    `command = ["sh", "-c", 'echo "$CUDA $1 $REELHOST_USES_GPU $TEXT" > "$0.tmp"; mv "$0.tmp" "$0"; while test -e "$0"; do sleep 0.1; done', "{file}", "{uses.gpu}"]
env = { CUDA = "{uses.gpu}", TEXT = "{file} {{file}} {a.b} {{uses.gpu}}" }
uses = ["gpu"]
concurrency = 3`,
  ),
  task('device', 'command = ["echo", "{uses.gpu}"]'),
  task('sh', 'command = ["sh", "-c", "{s}"]\nconcurrency = 2'),
  task('echo', 'command = ["echo", "{after.stdout}", "{after.result.exitCode}"]'),
  task('sum', 'command = ["sha256sum"]\nstdin = "{after.stdout}"'),
  task('report', 'command = ["echo", "{after.state}", "{after.error.details.exitCode}", "{after.stdout}"]'),
  task('flaky', `command = ["sh", "-c", 'echo >> "$0"; exit 1', "{file}"]\nretries = 1`),
].join('\n');

let user: User;
const submit = async (name, args, ...flags) => (await user.ok('submit', name, JSON.stringify(args), ...flags)).trim();
const stdoutOf = async (name, ...flags) => JSON.parse(await submit(name, {}, '--wait', ...flags)).stdout;
const refusal = (text, code = 2) => ({ code, err: expect.stringContaining(text) });
async function told(file) {
  await until(() => existsSync(join(user.dir, file)), { timeoutMs: 90_000 });
  return readFileSync(join(user.dir, file), 'utf8');
}

beforeAll(() => {
  user = new User(CONFIG);
});
afterAll(() => user.leave(), 90_000);

describe('a pipeline', { timeout: 180_000 }, () => {
  it('tells each job its unit, which it keeps through a restart of the broker', async () => {
    const ids = [];
    for (const file of 'abc') ids.push(await submit('train', { file }));
    expect([await told('a'), await told('b')]).toEqual(
      [0, 1].map((n) => `${n} ${n} ${n} {file} {{file}} {a.b} {uses.gpu}\n`),
    );
    await user.ok('restart', 'broker');
    expect(await user.ok('status')).toContain(`${ids[1].slice(0, 8)}  train, unit 1, for`);
    expect(await user.ok('jobs', ids[1])).toMatch(/holds +gpu 1\n/);
    await user.ok('cancel', ids[1]);
    expect(await told('c')).toMatch(/^1 /);
    await user.ok('cancel', ids[0], ids[2]);
    expect(await stdoutOf('device', '--uses', 'gpu=2')).toBe('0,1\n');
  });

  it('refuses a job that cannot fill its placeholders', async () => {
    expect(await user.run('submit', 'device')).toMatchObject(refusal('add --uses gpu'));
    expect(await user.run('submit', 'sum')).toMatchObject(refusal('--after ID'));
    expect(await user.run('submit', 'sum', '--run-if', 'always')).toMatchObject(refusal('needs --after'));
  });

  it('passes output on as an argument, but never as an option', async () => {
    const [word, option] = [await submit('sh', { s: 'echo "a  b"' }), await submit('sh', { s: 'echo --help' })];
    expect(await stdoutOf('echo', '--after', word)).toBe('a  b 0\n');
    expect(await user.run('submit', 'echo', '--after', option, '--wait')).toMatchObject(refusal('as an option', 1));
    expect(await user.run('submit', 'echo', '--after', word, '--after', option)).toMatchObject(refusal('ambiguous'));
  });

  it('passes long and binary output on as standard input, in the order of --after', async () => {
    const binary = await submit('sh', { s: "printf '\\377\\000'" });
    const long = await submit('sh', { s: 'head -c 3000000 /dev/zero | tr "\\0" x' });
    const hash = createHash('sha256')
      .update('x'.repeat(3_000_000))
      .update(Buffer.from([255, 0]));
    expect(await stdoutOf('sum', '--after', long, '--after', binary)).toBe(`${hash.digest('hex')}  -\n`);
    expect(await user.run('submit', 'echo', '--after', long, '--wait')).toMatchObject(refusal('stdin', 1));
    const both = await user.run('submit', 'sum', '--after', long, '--stdin', 'bin/reelhost');
    expect(both).toMatchObject(refusal('cannot also have --stdin'));
    // What a power cut can leave.
    const folder = join(user.dir, 'home/state/output', long);
    truncateSync(join(folder, readdirSync(folder)[0]), 1_000);
    expect(await user.run('submit', 'sum', '--after', long, '--wait')).toMatchObject(refusal('not kept in full', 1));
  });

  it('runs a job after a failure, and skips it after a success', async () => {
    const [bad, good] = [await submit('sh', { s: 'echo half; exit 3' }), await submit('sh', { s: 'true' })];
    expect(await stdoutOf('report', '--after', bad, '--run-if', 'failure')).toBe('failed 3 half\n');
    const needless = await submit('report', {}, '--after', good, '--run-if', 'failure');
    expect(await user.run('wait', good, needless)).toMatchObject({
      code: 0,
      err: expect.stringContaining('is skipped'),
    });
    expect(await user.ok('jobs', needless)).toContain('done: skipped');
  });

  it('starts no job with the output of one that never ran', async () => {
    const [bad, good] = [await submit('sh', { s: 'exit 3' }), await submit('sh', { s: 'true' })];
    const blocked = await submit('sh', { s: 'true' }, '--after', bad);
    const skipped = await submit('sh', { s: 'true' }, '--after', good, '--run-if', 'failure');
    const unstarted = (await user.ok('submit', '--after', good, '--', './missing')).trim();
    for (const id of [blocked, skipped, unstarted]) {
      const flags = ['--wait', '--after', id, '--run-if', 'always', '--env', 'DIR={after.stdout}'];
      expect(await user.run('submit', ...flags, '--', 'touch', 'ran')).toMatchObject(refusal(`${id} is missing`, 1));
    }
    expect(existsSync(join(user.dir, 'ran'))).toBe(false);
    expect(await stdoutOf('sum', '--after', bad, '--run-if', 'always')).toMatch(/^e3b0c442/);
  });

  it('applies a changed concurrency at once, beside a running command', async () => {
    const long = (await user.ok('submit', '--', 'sh', '-c', 'echo > long; sleep 3600')).trim();
    const short = (await user.ok('submit', '--', 'true')).trim();
    await told('long');
    expect(await user.ok('jobs', short)).toContain('a free command slot');
    user.write('home/config/config.toml', `${CONFIG}\n[commands]\nconcurrency = 2\n`);
    await user.ok('reload');
    await user.ok('wait', short);
    expect(await user.ok('jobs', long)).toContain('running');
    await user.ok('cancel', long);
  });

  it.runIf(requires('linux'))("a command keeps its submitter's OOM score", async () => {
    const submitter = `echo 321 > /proc/self/oom_score_adj; exec bin/reelhost submit --follow -- cat /proc/self/oom_score_adj`;
    const nested = await user.ok('submit', '--follow', '--', 'sh', '-c', `cat /proc/$$/oom_score_adj; ${submitter}`);
    expect(nested).toBe(`${readFileSync('/proc/self/oom_score_adj', 'utf8')}321`);
  });

  it("gives a job its task's retries, unless it names its own", async () => {
    await user.run(
      'wait',
      await submit('flaky', { file: 'twice' }),
      await submit('flaky', { file: 'once' }, '--retries', '0'),
    );
    expect([await told('twice'), await told('once')]).toEqual(['\n\n', '\n']);
  });
});
