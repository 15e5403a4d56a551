/** `follow` and `submit --follow` against a real host. */
import { randomBytes } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { User } from '../../tests/user.js';

const CONFIG = `
[broker]
args = ["--limit", "max_output_bytes=1MiB"]

[[task]]
name = "sh"
command = ["sh", "-c", "{s}"]
outputs = []
concurrency = 4
`;

/** `follow` prints this notice if the broker dies before it has connected, and the next one takes over two seconds. */
const SLOW_RESTART = 'the host runs, but its broker does not answer; waiting for it\n';

let user: User;
const sh = (s) => ['submit', 'sh', JSON.stringify({ s })];
const gate = (name) => `until test -e ${name}; do sleep 0.05; done`;
const shell = (script) => user.spawn('sh', '-c', script).ended;
const read = (name) => readFileSync(join(user.dir, name));

beforeAll(() => {
  user = new User(CONFIG);
});
afterAll(() => user.leave(), 90_000);

describe('follow', { timeout: 180_000 }, () => {
  it('waits for a job, and shows binary output live and through a crash of the broker', async () => {
    const bytes = randomBytes(900_000);
    user.write('random', bytes);
    const first = await user.ok(...sh(gate('start')));
    const id = await user.ok(...sh(`echo begun >&2; ${gate('go')}; cat random; printf end >&2`), '--after', first);
    const follow = user.spawn('sh', '-c', `reelhost follow ${id} > copy`);
    user.write('start');
    await follow.says('begun');
    const { parts } = JSON.parse(read('home/state/up.status.json').toString());
    process.kill(parts.find(({ name }) => name === 'broker').pid, 'SIGKILL');
    user.write('go');
    const { code, err } = await follow.ended;
    expect([code, err.replace(SLOW_RESTART, '')]).toEqual([0, 'begun\nend']);
    expect(read('copy').equals(bytes)).toBe(true);
    expect((await user.job(id)).result).toMatchObject({ stdoutTruncated: true, stdoutNotUtf8: true });
    expect(existsSync(join(user.dir, 'home/state/output', first))).toBe(false);
  });

  it('never holds up a job, and notifies a slow reader of the output that it has missed', async () => {
    const id = await user.ok(...sh(`echo begun >&2; ${gate('flood')}; seq 2000000`));
    const slow = user.spawn('bash', '-o', 'pipefail', '-c', `reelhost follow ${id} | { ${gate('read')}; cat; }`);
    await slow.says('begun');
    user.write('flood');
    await user.ok('wait', id);
    user.write('read');
    const { code, out, err } = await slow.ended;
    expect([code, err]).toEqual([1, expect.stringContaining('this copy of its output is incomplete')]);
    const missing = [...err.matchAll(/(\d+) bytes of output are missing here: .*max_output_bytes/g)];
    expect([out.slice(0, 4), out.slice(-16)]).toEqual(['1\n2\n', '1999999\n2000000\n']);
    expect(missing.reduce((sum, [, bytes]) => sum + Number(bytes), out.length)).toBe(14_888_896);
    expect(await shell(`reelhost follow ${id} 2>/dev/null | head -1`)).toMatchObject({ out: '1\n' });
    expect(await shell(`reelhost follow ${id} > copy`)).toMatchObject({ code: 1 });
  });

  it('makes submit --follow fail too if its piped output has a gap', async () => {
    const script = `reelhost submit sh s='seq 2000000; touch over' --follow | { ${gate('over')}; wc -c; }`;
    const { code, err } = await user.spawn('bash', '-o', 'pipefail', '-c', script).ended;
    expect([code, err]).toEqual([1, expect.stringContaining('this copy of its output is incomplete')]);
  });

  it('cancels the job on Ctrl-C in submit and shows its last output, but does not cancel it otherwise', async () => {
    const script = `trap 'sleep 0.3; echo bye; exit' TERM; echo $REELHOST_JOB_ID > id; echo begun >&2; ${gate('never')}`;
    const submit = user.start(...sh(script), '--follow');
    await submit.says('begun');
    const id = read('id').toString().trim();
    const [follow, logs] = [user.start('follow', id), user.start('logs', '-f', '--job', id)];
    expect(await user.run('follow', id, '--timeout', '300ms')).toMatchObject({ code: 6 });
    await follow.says('begun');
    submit.child.kill('SIGINT');
    expect(await submit.ended).toMatchObject({ code: 130, out: 'bye\n' });
    expect(await follow.ended).toMatchObject({ code: 1, out: 'bye\n', err: expect.stringMatching(/is cancelled\n$/) });
    expect(await logs.ended).toMatchObject({ code: 0, out: expect.stringContaining('begun') });
  });

  it('shows the last attempt or all, also of a stopped job and without a host', async () => {
    const script = `echo >> runs; echo step$(wc -l < runs | tr -d ' '); test -e fixed || sleep 600`;
    const id = await user.ok(...sh(script), '--timeout', '3s');
    expect(await user.run('follow', id)).toMatchObject({ code: 1, out: 'step1\n' });
    expect(await user.ok('jobs', id)).toMatch(/standard output\nstep1\n[\s\S]*reelhost follow/);
    user.write('fixed');
    await user.ok('retry', id, '--wait');
    await user.ok('stop', '--wait');
    expect(await user.run('follow', id)).toMatchObject({
      code: 0,
      out: 'step2\n',
      err: expect.stringMatching('--all'),
    });
    expect(await shell(`reelhost follow ${id} --all 2>&1`)).toMatchObject({
      out: 'step1\nreelhost: attempt 2 starts\nstep2\n',
    });
  });
});
