/** `[notify]`, `submit --batch`, `--merge-output`, `follow --lines`, `rerun` and `remove`, on real hosts. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { eventually, Owner } from '../../tests/owner.js';

const notify = (script, keys = '') =>
  `[notify]\ncommand = ${JSON.stringify(['sh', '-c', script, 'sh', '{id}', '{state}', '{what}'])}\n${keys}`;

let owner: Owner;
const read = (name) => readFileSync(join(owner.dir, name), { encoding: 'utf8', flag: 'a+' });
const notices = () => read('notices').split('\n').filter(Boolean);
const submit = (...words) => owner.ok('submit', '--no-outputs', ...words);
const records = (text) => text.split('\n').map((line) => JSON.parse(line));
/** The broker pushes the ends of jobs up to 250 ms late, and nothing shows when a subscriber has read them. */
const endsArePushed = () => sleep(2_000);

async function cancelledGatewayJob() {
  await owner.ask(async (client) => {
    const session = { sessionId: 'remote', task: 'reelbolt.ffmpeg.v1' };
    await client.openSession({ ...session, labels: { jobId: '--their-id', name: 'Podcast 12' } });
    for (const op of ['readFile', 'writeFile']) await (await client.enqueue({ ...session, args: { op } })).cancel();
    await client.closeSession(session.sessionId);
  });
}

beforeEach(() => {
  owner = new Owner();
  owner.env.DBUS_SESSION_BUS_ADDRESS = 'unix:path=/none';
});
afterEach(() => owner.leave(), 90_000);

describe('queued commands, day to day', { timeout: 240_000 }, () => {
  it('announces the first job of a host, sums up a sweep, and repeats nothing after a restart', async () => {
    const log = `echo "$1|$2|$3|$DBUS_SESSION_BUS_ADDRESS" >> ${owner.dir}/notices`;
    owner.configure(notify(log, 'burst = 1\ninterval_sec = 3600'));
    const id = await submit('--', 'echo', 'hunter2');
    await eventually(() => expect(notices()).toEqual([`${id}|done|echo|unix:path=/none`]));
    owner.write('values', '1\n2\n\n3\n');
    const sweep = await owner.run(
      'submit',
      '--no-outputs',
      '--batch',
      'values',
      '--wait',
      '--',
      'test',
      '{}',
      '!=',
      '2',
    );
    const ends = records(sweep.out.trim());
    expect([sweep.code, ...ends.map(({ line, state }) => `${line} ${state}`)]).toEqual([
      1,
      '1 done',
      '2 failed',
      '4 done',
    ]);
    await endsArePushed();
    await owner.ok('stop', '--wait');
    expect(notices().slice(1)).toEqual([`${ends[1].id}|failed|3 jobs: 2 done, 1 failed|unix:path=/none`]);
    const next = await submit('--', 'true');
    await eventually(() => expect(notices().slice(2)).toEqual([`${next}|done|true|unix:path=/none`]));
  });

  it("announces a gateway's job once, however many ops it has", async () => {
    owner.configure(notify(`echo "$1|$2|$3" >> ${owner.dir}/remote`));
    const first = `${await submit('--', 'true')}|done|true\n`;
    await eventually(() => expect(read('remote')).toBe(first));
    await cancelledGatewayJob();
    await eventually(() => expect(read('remote')).toBe(`${first}their-id|cancelled|Podcast 12\n`));
  });

  it('follows a reload, and kills a notification that hangs', async () => {
    await owner.up('');
    owner.configure(notify('sleep 600', 'timeout_sec = 1\ninterval_sec = 1\nburst = 30'));
    expect(await owner.ok('reload')).toContain('notify');
    await submit('--wait', '--', 'true');
    await eventually(async () => expect(await owner.ok('logs')).toContain('ran longer than timeout_sec'));
  });

  it('keeps both streams in order, and shows the last lines of the latest job', async () => {
    const id = await submit(
      '--merge-output',
      '--',
      'sh',
      '-c',
      'for i in 1 2 3; do echo step $i; echo warn $i >&2; done',
    );
    await owner.ok('wait', id);
    const { out, err } = await owner.run('follow', '--lines', '3');
    expect(out).toBe('warn 2\nstep 3\nwarn 3\n');
    expect(err).toContain(`following ${id.slice(0, 8)}, the latest job`);
  });

  it('shows the latest line of merged output as progress, and as the reason of a failure', async () => {
    const script = 'echo first >&2; echo 40% there; until test -e gate; do sleep 0.1; done; echo broken >&2; exit 3';
    const id = await submit('--merge-output', '--', 'sh', '-c', script);
    await eventually(async () =>
      expect((await owner.job(id)).ops[0].progress).toMatchObject({ percent: 40, detail: '40% there' }),
    );
    owner.write('gate');
    await owner.run('wait', id);
    const { error, logLines } = await owner.job(id);
    expect(error.message).toBe('sh exited with code 3: broken');
    expect([error.details.stdout, error.details.stderr, logLines]).toEqual(['first\n40% there\nbroken\n', '', []]);
  });

  it('reruns a command with a corrected variable, and asks for the values that were removed at its success', async () => {
    owner.write('input', 'text ');
    const flags = ['--env', 'A=wrong', '--env', 'B=b', '--stdin', 'input'];
    const failed = await submit(...flags, '--', 'sh', '-c', 'cat; echo $A $B; test $A = right');
    await owner.run('wait', failed);
    const [done] = records(await owner.ok('rerun', failed, '--env', 'A=right', '--wait', '--json'));
    expect(done.result.stdout).toBe('text right b\n');
    const refused = await owner.run('rerun', done.id, '--env', 'A=right');
    expect([refused.code, refused.err]).toEqual([2, expect.stringContaining('add: --env B=VALUE --stdin FILE')]);
    expect(await owner.ok('rerun', done.id, ...flags, '--env', 'A=right', '--follow')).toBe('text right b');
  });

  it('runs a command that timed out again with a longer timeout', async () => {
    const id = await submit('--timeout', '1s', '--', 'sh', '-c', 'sleep 4; echo slept');
    await owner.run('wait', id);
    expect(await owner.ok('jobs', id)).toContain(`reelhost rerun ${id.slice(0, 8)} --timeout`);
    expect(await owner.ok('rerun', id, '--timeout', '1h', '--follow')).toBe('slept');
  });

  it('refuses to rerun a command without a variable that it reads, or without the dependency that skipped it', async () => {
    Object.assign(owner.env, { DIR: '/work', SEED: '3' });
    const id = await submit('--', 'sh', '-c', 'echo $DIR/cache');
    delete owner.env.DIR;
    delete owner.env.SEED;
    const rollback = await submit('--after', id, '--run-if', 'failure', '--', 'echo', 'rollback');
    await owner.ok('wait', rollback);
    expect(await owner.run('rerun', id)).toMatchObject({ code: 2, err: expect.stringContaining('--env DIR=VALUE') });
    expect(await owner.run('rerun', id, '--env', 'DIR=/other')).toMatchObject({
      code: 2,
      err: expect.stringContaining('lacks: SEED;'),
    });
    expect(await owner.run('rerun', id, '--env', 'DIR=/other', '--allow-missing-env', '--follow')).toMatchObject({
      out: '/other/cache\n',
      err: expect.stringContaining('this shell lacks: SEED\n'),
    });
    await owner.ok('remove', id);
    expect(await owner.run('rerun', rollback)).toMatchObject({ code: 2, err: expect.stringContaining('was skipped') });
  });

  it('refuses to rerun a rollback once the failed job that triggered it is removed', async () => {
    const failed = await submit('--', 'false');
    const rollback = await submit('--after', failed, '--run-if', 'failure', '--', 'true');
    await owner.ok('wait', rollback);
    await owner.ok('remove', failed);
    expect(await owner.run('rerun', rollback)).toMatchObject({
      code: 2,
      err: expect.stringContaining('only after a failure'),
    });
  });

  it("removes finished jobs with their files, but no dependency and no program's job", async () => {
    const parent = await submit('--', 'echo', 'parent');
    const child = await submit('--after', parent, '--delay', '1h', '--', 'true');
    const programs = await owner.enqueue('unserved', {});
    await owner.ask((client) => client.cancel(programs));
    await cancelledGatewayJob();
    await owner.ok('wait', parent);
    expect(await owner.run('remove', parent)).toMatchObject({
      code: 2,
      err: expect.stringContaining(child.slice(0, 8)),
    });
    await owner.ok('cancel', child);
    await owner.ok('clean');
    expect(JSON.parse(await owner.ok('jobs', '--json')).jobs.map(({ id }) => id)).toEqual(['--their-id', programs]);
    expect(readdirSync(join(owner.places.stateDir, 'commands'))).toEqual(['claims']);
    expect(existsSync(join(owner.places.stateDir, 'output', parent))).toBe(false);
  });

  it('fails "wait --all" for a later job that is removed before the first one ends', async () => {
    await owner.up('[commands]\nconcurrency = 2');
    await owner.ok('pause');
    await submit('--', 'sh', '-c', 'until test -e gate; do sleep 0.1; done');
    const wait = owner.start('wait', '--all');
    await wait.says('pause');
    await owner.ok('resume');
    await owner.run('submit', '--no-outputs', '--wait', '--', 'false');
    await endsArePushed();
    const cleaned = await owner.ok('clean');
    owner.write('gate');
    expect(cleaned).toBe('removed 1 job');
    expect(await wait.ended).toMatchObject({ code: 1, err: expect.stringMatching(/\w failed[: ]/) });
  });

  it('queues a batch in the order of its lines', async () => {
    const lines = Array.from({ length: 80 }, (_, at) => `${at}\n`).join('');
    owner.write('lines', lines);
    await submit('--batch', 'lines', '--exclusive', '--wait', '--', 'sh', '-c', 'echo "$0" >> ran', '{}');
    expect(read('ran')).toBe(lines);
  });
});
