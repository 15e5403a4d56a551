/** `reelhost edit` on a real host. The editors are shell scripts, which also act while the file is open. */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { until } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { User } from '../../tests/user.js';

const CONFIG = `[commands]
concurrency = 1

[[task]]
name = "refuse"
command = ["false"]
`;

let user: User;
const read = (name) => readFileSync(`${user.dir}/${name}`, 'utf8');
const stateDir = () => `${user.dir}/home/state`;
const short = (id) => id.slice(0, 8);
const submit = (...words) => user.ok('submit', '--no-outputs', ...words);
const commandOf = async (id) => /^command +(.*)$/m.exec(await user.ok('jobs', id))?.[1];
const outputOf = async (id) => JSON.parse(await user.ok('wait', id)).stdout;
const keptFile = ({ err }) => /your text is kept in (.*)/.exec(err)[1];
const replace = (from, to) => `sed 's/${from}/${to}/g' "$1" > saved && cat saved > "$1"`;

async function failed(...words) {
  const id = await submit(...words);
  expect((await user.run('wait', id)).code).toBe(1);
  return id;
}

/** Runs `edit` with an editor that copies the file to `opened`, and then runs `script`. */
function edit(script, ...words) {
  user.write('my editor', `shift; cp "$1" opened\n${script}\n`);
  return user.spawn('env', "VISUAL=sh 'my editor' --wait", 'EDITOR=false', 'reelhost', 'edit', ...words).ended;
}

beforeAll(() => {
  user = new User(CONFIG);
});
afterAll(() => user.leave(), 90_000);

describe('reelhost edit', { timeout: 300_000 }, () => {
  it('retries a corrected job with its input, variables and dependents, and passes over other jobs', async () => {
    user.write('input', 'in');
    const script = ['sh', '-c', 'cta\necho " $KEY"; test "$0" = cat', 'cta'];
    const id = await failed('--stdin', 'input', '--env', 'KEY=hush', '--', ...script);
    const next = await failed('--after', id, '--', 'echo', 'cta');
    const untouched = await failed('--', 'false');
    const task = await user.ok('submit', 'refuse');
    await user.run('wait', task);
    const printed = await commandOf(id);

    expect(await edit(replace('cta', 'cat'), '--failed')).toEqual({
      code: 0,
      out: `${short(id)} is changed and queued again, with 1 job after it\n${short(next)} is changed and queued again\n`,
      err: 'left out: 1 job of a task or of "run", which cannot be edited\n',
    });
    expect(printed).toBe(`sh -c $'cta\\necho " $KEY"; test "$0" = cat' cta`);
    expect(read('opened').replace(/^#.*\n/gm, '')).toBe(
      `${short(id)} ${printed}\n${short(next)} echo cta\n${short(untouched)} false\n`,
    );
    expect([await outputOf(id), await outputOf(next)]).toEqual(['in hush\n', 'cat\n']);
    expect(await commandOf(next)).toBe('echo cat');
    expect((await user.job(untouched)).state).toBe('failed');
    expect(readdirSync(`${stateDir()}/edits`)).toEqual([]);
    const refusal = await edit('', task, id, untouched);
    expect(refusal).toMatchObject({
      code: 2,
      err: expect.stringContaining(`${short(id)} cannot be edited: it is done`),
    });
    expect(refusal.err).toContain(`${short(task)} cannot be edited: it is not a job of`);
  });

  it("keeps a waiting job's place and start time, also without a host, and leaves its schedule alone", async () => {
    const note = (text) => ['--', 'sh', '-c', `echo ${text} >> order`];
    const late = await submit('--delay', '100h', ...note('typo'));
    const before = await user.job(late);
    await user.ok('pause');
    for (const text of ['first', 'typo', 'last']) await submit(...note(text));
    await user.ok('schedules', 'add', '--name', 'yearly', '--cron', '0 0 29 2 *', '--no-outputs', ...note('typo'));
    const scheduled = await user.ok('schedules', 'run', 'yearly');
    await user.ok('stop', '--wait');

    expect((await edit(replace('typo', 'fixed'), '--waiting')).code).toBe(0);
    expect((await user.run('status')).code).toBe(3);
    await user.ok('resume');
    await submit('--after', scheduled, '--wait', '--', 'true');
    await user.ok('schedules', 'run', 'yearly', '--wait');
    expect(read('order')).toBe('first\nfixed\nlast\nfixed\ntypo\n');
    expect(await commandOf(late)).toContain('fixed');
    expect((await user.job(late)).ops).toEqual(before.ops);
  });

  it('changes no job and keeps the file if the editor fails or a line is wrong', async () => {
    const ids = [await failed('--', 'false', 'one'), await failed('--', 'false', 'two')];
    for (const [script, code, message] of [
      [`${replace('false', 'echo')}; exit 7`, 1, 'the editor exited with code 7'],
      [`${replace('false', 'echo')}; ${replace('two', '> two')}`, 2, 'line 4: no shell reads the >'],
      [`${replace('false two', 'ehco')}; ${replace('false', 'echo')}`, 2, 'line 4: there is no ehco on PATH'],
    ]) {
      const result = await edit(script, ...ids);
      expect(result).toMatchObject({ code, out: '', err: expect.stringContaining(message) });
      expect(readFileSync(keptFile(result), 'utf8')).toContain('echo one');
    }
    expect(await edit('rm "$1"', ...ids)).toEqual({ code: 0, out: '', err: 'no command was changed\n' });
    expect((await edit('rm "$1"; exit 7', ...ids)).err).toMatch(/no job was changed\n$/);
    expect(await edit('')).toMatchObject({ code: 2, err: expect.stringContaining('--waiting, --failed or --all') });
    expect(statSync(`${stateDir()}/edits`).mode & 0o777).toBe(0o700);
    expect(await commandOf(ids[0])).toBe('false one');
    expect((await user.job(ids[0])).state).toBe('failed');
  });

  it('skips and names the jobs that start or are cancelled while the editor is open', async () => {
    await user.ok('pause');
    const over = await submit('--', 'false', 'old');
    const running = await submit('--', 'sh', '-c', 'touch began; until test -e go; do sleep 0.1; done; echo old');
    const cancelled = await submit('--', 'echo', 'old');
    const waiting = await submit('--', 'echo', 'old');
    const meanwhile = `reelhost cancel ${cancelled} && reelhost resume && until test -e began; do sleep 0.1; done`;
    const result = await edit(`${meanwhile}; ${replace('old', 'new')}`, over, running, cancelled, waiting);
    user.write('go');
    expect(result).toMatchObject({ code: 2, out: expect.stringContaining(`${short(waiting)} is changed\n`) });
    for (const id of [over, running]) expect(result.err).toContain(`${short(id)} is skipped: it has started meanwhile`);
    expect(result.err).toContain(`${short(cancelled)} is skipped: it was cancelled meanwhile`);
    expect([await outputOf(running), await outputOf(waiting)]).toEqual(['old\n', 'new\n']);
    for (const id of [over, running, cancelled]) expect(await commandOf(id)).toMatch(/old'?$/);

    const warning = expect.stringContaining('{uses.gpu} stays text');
    expect(await edit(replace('old', '{uses.gpu}'), cancelled)).toMatchObject({ code: 0, err: warning });
    expect(await outputOf(cancelled)).toBe('{uses.gpu}\n');
  });

  it('keeps the command that ran if the retry is refused, and refuses a step', async () => {
    const script = 'reelhost submit --step inner -- false';
    const id = await failed('--', 'sh', '-c', script);
    const step = (await user.job(id)).failedStep.id;
    expect((await edit('', step)).err).toContain(`it is a step; name its job: reelhost edit ${short(id)}`);

    const cleanup = 'touch cleaning; until test -e clean; do sleep 0.1; done';
    await submit('--after', id, '--run-if', 'failure', '--', 'sh', '-c', cleanup);
    await until(() => existsSync(`${user.dir}/cleaning`), { timeoutMs: 90_000 });
    const result = await edit(replace('false', 'true'), id);
    user.write('clean');
    expect(result).toMatchObject({ code: 2, err: expect.stringContaining('runs after its failure; try again') });
    expect(await commandOf(id)).toContain('-- false');
    expect(existsSync(`${stateDir()}/commands/${id}.edit`)).toBe(false);
  });

  it('says which attempts and output are from before an edit, but not of a new job of rerun', async () => {
    const id = await failed('--', 'sh', '-c', 'echo old; exit 3');
    await user.ok('pause');
    await edit(replace('old', 'new'), id);
    await user.ok('cancel', id);
    const cancelled = await user.ok('jobs', id);
    await user.ok('resume');
    expect(cancelled).toMatch(/^command +sh -c 'echo new.*\nedited +after attempt 1$/m);
    expect(cancelled).toContain('standard output, from before the command was edited\nold');

    await user.run('retry', '--wait', id);
    expect(await user.ok('jobs', id)).toContain('standard output\nnew');
    await edit(replace('sh -c .*', 'true'), id);
    await user.ok('wait', id);
    expect(await user.ok('jobs', id, '--log')).toContain('standard output, from before the command was edited\nnew');
    expect((await user.job(id)).editedAfterAttempt).toBe(2);
    const again = await user.ok('rerun', '--allow-missing-env', id);
    await user.ok('wait', again);
    expect(await user.ok('jobs', again)).not.toContain('edited');
  });

  it('says how a changed job is listed, and mentions no attempt of a job that has not run', async () => {
    user.write('rates', 'low\nhigh\n');
    const later = ['--delay', '100h', '--batch', 'rates'];
    const named = (await submit(...later, '--name', 'lr={}', '--', 'echo', '{}')).split('\n');
    const unnamed = (await submit(...later, '--', 'echo', '{}')).split('\n');
    expect(await edit(replace('low', 'mid'), ...named, ...unnamed)).toMatchObject({
      code: 0,
      err: `note: ${short(named[0])} is now listed as 'lr=low (edited)'\n`,
    });
    expect(await user.ok('jobs', named[0])).not.toMatch(/^edited/m);
  });

  it('lists each job with the command that it ran, when the queue starts them during the edit', async () => {
    await user.ok('pause');
    user.write('lines', `${[...Array(60).keys()].join('\n')}\n`);
    const ids = (await submit('--batch', 'lines', '--queue', 'race', '--', 'echo', 'old', '{}')).split('\n');
    const { out, err } = await edit(`${replace('old', 'new')}; reelhost resume`, '--queue', 'race');
    const outcomes = (await user.ok('wait', ...ids)).split('\n').map((line) => JSON.parse(line));
    const { jobs } = JSON.parse(await user.ok('jobs', '--queue', 'race', '--all', '--json'));
    for (const [at, id] of ids.entries()) {
      const word = out.includes(`${short(id)} is changed`) ? 'new' : 'old';
      expect(err.includes(`${short(id)} is skipped`)).toBe(word === 'old');
      expect(outcomes[at].result.stdout).toBe(`${word} ${at}\n`);
      expect(jobs.find((job) => job.id === id).what).toBe(`echo ${word} ${at}`);
    }
  });
});
