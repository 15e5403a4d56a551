/** The job commands against a real host with command tasks. */
import { existsSync, readFileSync, utimesSync } from 'node:fs';
import { join } from 'node:path';
import { until } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { User } from '../../tests/user.js';

const CONFIG = `
[resources]
gpu = 1

[[task]]
name = "show"
command = ["cat", "{file}"]

[[task]]
name = "mask"
command = ["sh", "-c", "umask"]
outputs = []

[[task]]
name = "hold"
command = ["sh", "-c", 'echo >> "$0.runs"; until test -e "$0"; do sleep 0.1; done', "{file}"]
uses = ["gpu"]
`;

let user: User;
const file = (name) => JSON.stringify({ file: name });
const records = (out) =>
  out
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
const began = (name) => until(() => existsSync(join(user.dir, `${name}.runs`)), { timeoutMs: 90_000 });
const refusal = (text) => ({ code: 2, err: expect.stringContaining(text) });

beforeAll(() => {
  user = new User(CONFIG);
  user.write('a.txt', 'alpha');
});
afterAll(() => user.leave(), 90_000);

describe('job commands', { timeout: 180_000 }, () => {
  it('refuse what cannot work before they start a host', async () => {
    expect(await user.run('run', '--', 'sha256sum', 'a.txt')).toMatchObject(refusal('runs only ffmpeg'));
    const watch = await user.run('watch', '.', '--out', 'o', '--', 'whisper', '{in}', '{out}.txt');
    expect(watch).toMatchObject(refusal('--task NAME'));
    user.write('bad.jsonl', `${file('a.txt')}\n{"file":}\n`);
    expect(await user.run('submit', 'show', '--jsonl', 'bad.jsonl')).toMatchObject(refusal('line 2, column 9'));
    expect(await user.run('jobs')).toMatchObject({ code: 3 });
  });

  it('start a host and print the result', async () => {
    expect(JSON.parse(await user.ok('submit', 'show', file('a.txt'), '--wait'))).toMatchObject({ stdout: 'alpha' });
    expect(await user.run('submit', 'show')).toMatchObject(refusal('needs "file"'));
    expect(await user.run('submit', 'show', file('a.txt'), '--uses', 'gpx')).toMatchObject(refusal('gpx'));
  });

  it("give a task the submitter's umask, not the host's", async () => {
    const { out } = await user.spawn('sh', '-c', 'umask 013 && reelhost submit mask --wait').ended;
    expect(JSON.parse(out).stdout).toBe('0013\n');
  });

  it('warn when the running host has another configuration than the one named', async () => {
    const submit = (config) =>
      user.spawn('env', `REELHOST_CONFIG=${config}`, 'reelhost', 'submit', 'show', file('a.txt'), '--wait').ended;
    await user.spawn('ln', '-s', 'home/config', 'alias').ended;
    expect(await submit('alias/config.toml')).toMatchObject({ code: 0, err: expect.not.stringContaining('warning') });
    user.write('other.toml', CONFIG);
    expect((await submit('other.toml')).err).toMatch(/uses \S+config\.toml, not \S+other\.toml; .*reelhost stop/);
  });

  it('warn when they start a host and the named configuration is missing', async ({ onTestFinished }) => {
    const other = new User('');
    onTestFinished(() => other.leave(), 90_000);
    expect(
      await other.spawn('env', 'REELHOST_CONFIG=typo.toml', 'reelhost', 'submit', '--', 'true').ended,
    ).toMatchObject({
      code: 0,
      err: expect.stringMatching(/REELHOST_CONFIG names a missing file: \S*typo\.toml/),
    });
  });

  it('report a batch in order, and retry its failures', async () => {
    user.write('batch.jsonl', [file('b.txt'), '', file('a.txt')].join('\n'));
    const { code, out } = await user.run('submit', 'show', '--jsonl', 'batch.jsonl', '--wait');
    const [bad, good] = records(out);
    expect(code).toBe(1);
    expect(bad).toMatchObject({ line: 1, state: 'failed', error: { details: { exitCode: 1 } } });
    expect(good).toMatchObject({ line: 3, state: 'done', result: { stdout: 'alpha' } });
    expect(await user.run('retry', good.id)).toMatchObject(refusal('cannot be retried'));
    user.write('b.txt', 'beta');
    expect(records(await user.ok('retry', '--failed', '--wait'))).toMatchObject([{ id: bad.id, state: 'done' }]);
    expect(await user.job(bad.id)).toMatchObject({
      args: { file: 'b.txt' },
      attempt: 2,
      result: { stdout: 'beta' },
      error: null,
    });
  });

  it('say what each job waits for, and cancel several', async () => {
    const holder = await user.ok('submit', 'hold', file('never'));
    await began('never');
    const typo = await user.run('submit', 'shwo');
    expect(typo.err).toContain('did you mean show?');
    const ids = [typo.out.trim()];
    for (const flags of [
      ['--uses', 'gpu'],
      ['--after', holder.slice(0, 8)],
      ['--delay', '1h'],
    ])
      ids.push(await user.ok('submit', 'show', file('a.txt'), ...flags));
    const { jobs } = JSON.parse(await user.ok('jobs', '--json', '--limit', '4'));
    expect(jobs.map(({ ops }) => ops[0].waiting.reason)).toEqual(['time', 'dependency', 'resource', 'executor']);
    expect((await user.run('wait', holder, '--timeout', '100ms')).code).toBe(6);
    expect(await user.run('cancel', holder, 'ffffffffff')).toMatchObject(refusal('no job id starts'));
    await user.ok('cancel', holder, ...ids);
    const { code, out } = await user.run('wait', holder, ...ids);
    expect([code, ...records(out).map(({ state }) => state)]).toEqual([1, ...Array(5).fill('cancelled')]);
  });

  it('start the higher priority first', async () => {
    await user.ok('submit', 'hold', file('first'));
    await began('first');
    const low = await user.ok('submit', 'hold', file('low'), '--priority', '-1');
    const high = await user.ok('submit', 'hold', file('high'), '--priority', '5', '--exclusive');
    user.write('first');
    await began('high');
    expect(await user.job(low)).toMatchObject({ state: 'waiting', priority: -1 });
    expect(await user.job(high)).toMatchObject({ state: 'running', exclusive: true });
    await user.ok('cancel', low, high);
  });

  it('cancel on Ctrl-C in submit, but not in wait', async () => {
    const submit = user.start('submit', 'hold', file('interrupted'), '--wait', '--json');
    await began('interrupted');
    submit.child.kill('SIGINT');
    const { code, out } = await submit.ended;
    expect([code, JSON.parse(out).state]).toEqual([130, 'cancelled']);

    const id = await user.ok('submit', 'show', file('a.txt'), '--delay', '1h');
    const wait = user.start('wait', id);
    await wait.says('waiting until');
    wait.child.kill('SIGINT');
    expect((await wait.ended).code).toBe(130);
    expect((await user.job(id)).state).toBe('waiting');
  });

  it('wait through a crash of the broker', async () => {
    const submit = user.start('submit', 'hold', file('crash'), '--wait');
    await began('crash');
    const { parts } = JSON.parse(readFileSync(join(user.dir, 'home/state/up.status.json'), 'utf8'));
    process.kill(parts.find(({ name }) => name === 'broker').pid, 'SIGKILL');
    user.write('crash');
    expect(await submit.ended).toMatchObject({ code: 0 });
    expect(readFileSync(join(user.dir, 'crash.runs'), 'utf8')).toBe('\n');
  });

  it('feed each file of a folder to a task once', async () => {
    const name = 'it\'s "{out}" $&.txt';
    user.write(`in/${name}`, 'gamma');
    user.write(`in/${name}.gz`, 'an earlier result');
    const watch = (task) => user.run('watch', 'in', '--task', task, '--once', '--settle', '50ms');
    const done = async () => records((await watch('show')).out).filter(({ event }) => event === 'done');
    expect(await done()).toMatchObject([{ file: name, result: { stdout: 'gamma' } }]);
    expect(await done()).toEqual([]);
  });

  it('keep schedules in a named zone, and replace one only by name', async () => {
    const add = (...flags) => user.run('schedules', 'add', 'show', file('a.txt'), '--cron', '0 9 1 7 *', ...flags);
    expect((await add('--timezone', 'Europe/Berlni')).code).toBe(2);
    expect(JSON.parse((await add('--timezone', 'Europe/Berlin', '--json')).out).nextAt).toMatch(/-07-01T07:00:00/);
    expect(await add()).toMatchObject(refusal('--name show replaces it'));
    await user.ok('schedules', 'remove', 'show');
    expect(JSON.parse(await user.ok('schedules', '--json')).schedules).toEqual([]);
  });

  it('keep the command of an encode that has waited for weeks', async () => {
    const gate = await user.ok('submit', 'hold', file('weeks'));
    const encode = ['--', '-f', 'lavfi', '-i', 'sine=d=0.1'];
    const id = await user.ok('run', '--detach', '--after', gate, ...encode, 'late.wav');
    utimesSync(join(user.dir, `home/state/orders/${id}.json`), 1e9, 1e9);
    await user.ok('restart', 'broker');
    await user.ok('run', ...encode, 'now.wav');
    user.write('weeks');
    await user.ok('wait', id);
  });

  it('chain jobs of run, and retry a failed ffmpeg after the host has stopped', async () => {
    user.write('in.wav', 'not audio');
    const first = await user.ok('run', '--detach', '--', '-i', 'in.wav', 'mid.wav');
    const second = await user.ok('run', '--detach', '--after', first, '--', '-i', 'mid.wav', 'end.flac');
    expect(await user.run('wait', second)).toMatchObject({
      code: 1,
      err: expect.stringContaining('dependency_failed'),
    });
    await user.ok('run', '-y', '--', '-f', 'lavfi', '-i', 'sine=d=0.1', 'in.wav');
    await user.ok('stop', '--wait');
    expect(await user.run('wait', first)).toMatchObject({ code: 1, err: expect.stringContaining('ffmpeg_failed') });
    expect(JSON.parse(await user.ok('retry', second, first, '--json'))).toMatchObject({ id: first, revived: [second] });
    await user.ok('wait', second);
    expect(readFileSync(join(user.dir, 'end.flac'), 'latin1')).toMatch(/^fLaC/);
  });

  it('submit every line of a batch but those that are too large', async () => {
    const lengths = [1, 9_000_000, 5_000_000, ...Array(67).fill(1)];
    user.write('large.jsonl', lengths.map((length) => file('a'.repeat(length))).join('\n'));
    const batch = await user.run('submit', 'show', '--jsonl', 'large.jsonl', '--json', '--wait');
    expect(batch.err).toContain('does not wait for them');
    expect(batch).toMatchObject(refusal('68 of 70 jobs were submitted; not confirmed: line 2, line 3'));
    expect(batch.err).toMatch(/line 2: the request has \d+ bytes, but max_frame_bytes is 8388608/);
    expect(records(batch.out)[67].line).toBe(70);
  });
});
