/** `submit -- COMMAND`, `--env`, `--stdin` and `pass_env`, on a host that starts on demand. */
import { createHash, randomBytes } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, rmSync, statSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { eventually, Owner } from '../../tests/owner.js';

const CONFIG = `
[resources]
gpu = ["4", "5"]

[[task]]
name = "say"
command = ["sh", "-c", 'echo "$0 \${API_KEY-unset} \${LEVEL-unset}"; cat; test "$API_KEY" != wrong', "{word}"]
pass_env = ["API_KEY", "OTHER_TOKEN"]
allow_env = ["LEVEL"]
outputs = []

[[task]]
name = "cat"
command = ["cat", "{file}"]

[[task]]
name = "where"
command = ["pwd"]
`;

const user = new Owner();
afterAll(() => user.leave(), 90_000);
const CANARY = `canary-${randomBytes(8).toString('hex')}`;
const sh = (script) => user.spawn('sh', '-c', script).ended;
const stdoutOf = ({ out, err }) => JSON.parse(out || JSON.stringify({ stdout: err })).stdout;
const refusal = (text) => ({ code: 2, err: expect.stringContaining(text) });
const orders = () => readdirSync(join(user.places.stateDir, 'commands'));
const privateFiles = () => orders().filter((name) => !/\.command$|^claims$/.test(name));
const filesWith = (text) =>
  readdirSync(user.places.stateDir, { recursive: true }).filter((name) => {
    const path = join(user.places.stateDir, name);
    return statSync(path, { throwIfNoEntry: false })?.isFile() && readFileSync(path).includes(text);
  });

describe('queued commands', { timeout: 180_000 }, () => {
  it('are refused before a host starts if they cannot work', async () => {
    user.write('huge');
    truncateSync(join(user.dir, 'huge'), 2 ** 32 + 1);
    const cases = [
      [['--', 'mkae', '-j8'], 'no mkae on PATH'],
      [['--stdin', 'huge', '--', 'wc', '-c'], 'at most 4'],
      [['--jsonl', 'huge', '--', 'wc', '-c'], 'a command has none'],
    ];
    for (const [words, text] of cases) expect(await user.run('submit', ...words)).toMatchObject(refusal(text));
    expect(existsSync(user.places.stateDir)).toBe(false);
  });

  it("run with the submitter's folder, PATH, variables and umask, and without a configuration", async () => {
    await sh('FIRST=1 reelhost submit -- true');
    user.write('sub/tools/mine', '#!/bin/sh\npwd; umask; echo "($FIRST) $RAW $SET"; printf "[%s]" "$@"', 0o700);
    const flags = `--wait --json --env SET=a=b -- mine '{a}' '$HOME *' '' --wait`;
    const { out } = await sh(
      `cd sub; umask 027; PATH=tools:$PATH RAW='{uses.gpu}' X=${CANARY} reelhost submit ${flags}`,
    );
    const { id, result } = JSON.parse(out);
    expect(result.stdout).toBe(`${user.dir}/sub\n0027\n() {uses.gpu} a=b\n[{a}][$HOME *][][--wait]`);
    expect(await user.ok('jobs')).toContain("mine '{a}' '$HOME *' '' --wait");
    expect(await user.job(id)).toMatchObject({ cwd: `${user.dir}/sub`, args: { argv: { 0: 'mine', length: 5 } } });
    expect(filesWith(CANARY)).toEqual([]);
  });

  it('keep their environment and input through a restart and a failure, until they succeed', async () => {
    const input = randomBytes(3_000_000);
    user.write('input', input);
    await user.ok('pause');
    const command = `sh -c 'test -e ready && echo "$X" | wc -c && sha256sum /dev/stdin'`;
    const id = (await sh(`X=${CANARY} reelhost submit --stdin input -- ${command}`)).out.trim();
    user.write('input', 'changed');
    await user.ok('stop', '--now', '--wait');
    await user.ok('resume');
    // What a power cut can leave: the order of a job that never reached the journal.
    user.write(`home/state/commands/${'1'.repeat(20)}0de50de50de5.env`, CANARY);
    await user.ok('submit', '--wait', '--stdin', 'input', '--', 'true');
    expect(await user.job(id)).toMatchObject({ state: 'failed' });
    expect(filesWith(CANARY)).toEqual([`commands/${id}.env`]);
    user.write('ready');
    const digest = createHash('sha256').update(input).digest('hex');
    expect(stdoutOf(await user.run('retry', id, '--wait'))).toBe(`${CANARY.length + 1}\n${digest}  /dev/stdin\n`);
    expect(privateFiles()).toEqual([]);
  });

  it('are refused and not queued if the program cannot be found', async () => {
    user.write('mine.sh', '', 0o700);
    const before = await user.ok('jobs', '--json');
    const cases = [
      ['pytset', 'no pytset on PATH'],
      ['make && ./app', "sh -c 'make && ./app'"],
      ['venv/bin/pytest', 'is not a program'],
      ['mine.sh', 'write ./mine.sh'],
    ];
    for (const [word, hint] of cases) expect(await user.run('submit', '--', word)).toMatchObject(refusal(hint));
    expect(await user.ok('jobs', '--json')).toBe(before);
  });

  it('leave nothing after a submit that was refused or killed', async () => {
    expect(await user.run('submit', '--uses', 'tpu', '--', 'echo', 'a')).toMatchObject(refusal('tpu'));
    expect(privateFiles()).toEqual([]);
    const { child } = user.start('submit', '--stdin', '-', '--', 'wc', '-c');
    child.stdin.write(CANARY);
    await eventually(() => expect(filesWith(CANARY)).toHaveLength(1));
    child.kill('SIGKILL');
    await eventually(() => expect(privateFiles()).toEqual([]));
  });

  it('run one at a time in order, but side by side on their own resources', async () => {
    user.configure(CONFIG);
    const queue = (flags, script) => user.ok('submit', ...flags, '--', 'sh', '-c', script);
    await queue([], 'until test -e 4 -a -e 5; do sleep 0.05; done; echo first >> runs');
    const { out, err } = await user.run('submit', '--', 'sh', '-c', 'echo second >> runs # {uses.gpu}');
    const second = out.trim();
    expect(err).toContain('{uses.gpu} stays text in a command');
    await eventually(async () => expect(await user.ok('jobs', second)).toContain('a free command slot'));
    const meet =
      'test "$DEVICE" = "$REELHOST_USES_GPU" && touch "$DEVICE"; until test -e 4 -a -e 5; do sleep 0.05; done';
    for (const _ of [4, 5]) await queue(['--uses', 'gpu', '--env', 'DEVICE={uses.gpu}'], meet);
    await user.ok('wait', second);
    expect(user.runs()).toEqual(['first', 'second']);
  });

  it('are listed whole in a pipe, and advise to retry the job that really failed', async () => {
    const long = 'x'.repeat(300);
    const ids = [await user.ok('submit', '--', 'test', long, '=', 'ready')];
    for (const _ of ['B', 'C']) ids.push(await user.ok('submit', '--after', ids.at(-1), '--', 'test', '1'));
    await user.ended(ids[2]);
    expect(await user.ok('jobs')).toContain(`test ${long} = ready`);
    expect(await user.ok('jobs', ids[2])).toContain(`reelhost retry ${ids[0].slice(0, 8)}`);
  });

  it('run as many at once as [commands] says, and can be followed', async () => {
    user.configure(`${CONFIG}\n[commands]\nconcurrency = 2`);
    await user.ok('submit', '--', 'sh', '-c', 'touch one; until test -e two; do sleep 0.05; done');
    const script = 'until test -e one; do sleep 0.05; done; touch two; echo met; exit 3';
    const { code, out, err } = await user.run('submit', '--follow', '--', 'sh', '-c', script);
    expect([code, out]).toEqual([1, 'met\n']);
    expect(err).toContain('exited with code 3');
  });
});

describe('a named task', { timeout: 180_000 }, () => {
  beforeAll(() => user.configure(CONFIG));

  it("runs in the configuration's folder if its job names none, also beside commands", async () => {
    await user.ok('submit', '--wait', '--', 'true');
    await user.ok('restart', 'commands', '--wait');
    const { result } = await user.ended(await user.enqueue('where', {}));
    expect(result.stdout).toBe(`${user.dir}/home/config\n`);
  });

  it('waits for its executor, also after "--" if only a task can be meant', async () => {
    const { code, out, err } = await user.run('submit', 'later');
    expect([code, err]).toEqual([0, expect.stringContaining('no executor serves the task')]);
    for (const task of ['later', 'acme.later.v1'])
      expect(JSON.parse(await user.ok('submit', '--json', '--', task))).toMatchObject({ task });
    const unserved = await user.run('submit', '--json', '--', 'touch', '{"a":1}');
    expect([JSON.parse(unserved.out).task, unserved.err]).toEqual(['touch', expect.stringContaining('-- env touch')]);
    expect(await user.ok('submit', '--follow', '--', 'echo', '{"a":1}')).toBe('{"a":1}');
    expect(await user.run('submit', '--', 'touch')).toMatchObject(refusal('a program, and also a task'));
    user.configure(`${CONFIG}\n[[task]]\nname = "later"\ncommand = ["echo", "served"]`);
    await user.ok('reload');
    expect(stdoutOf(await user.run('wait', out.trim()))).toBe('served\n');
  });

  it('stays a task while its executor is disconnected, although a program has its name', async () => {
    user.configure(`${CONFIG}\n[[task]]\nname = "date"\ncommand = ["echo", "task"]`);
    expect(await user.ok('submit', '--follow', '--', 'date')).toBe('task');
    user.configure(CONFIG);
    await user.ok('reload', '--wait');
    expect(JSON.parse(await user.ok('submit', '--json', '--', 'date'))).toMatchObject({ task: 'date' });
  });

  it('takes key=value, --env and --stdin, and the forms with "--"', async () => {
    expect(stdoutOf(await sh('echo in | reelhost submit say word=a --env LEVEL=3 --stdin - --wait'))).toBe(
      'a unset 3\nin\n',
    );
    expect(await user.run('submit', 'say', 'b', '--env', 'LD_PRELOAD=x')).toMatchObject(refusal('allow_env'));
    expect(stdoutOf(await user.run('submit', '--wait', '--', 'say', '{"word":"c"}'))).toBe('c unset unset\n');
    expect(stdoutOf(await user.run('submit', '--wait', '--', 'echo', '{word}'))).toBe('{word}\n');
    user.write('text', 'shared');
    // Both a task and a program.
    expect(stdoutOf(await user.run('submit', '--wait', '--', 'cat', '{"file":"text"}'))).toBe('shared');
    expect(stdoutOf(await user.run('submit', '--wait', '--stdin', 'text', '--', 'cat', '-'))).toBe('shared');
    const batch = `seq 70 | sed 's/.*/{"word":&}/' | reelhost submit --jsonl - --stdin text --wait -- say`;
    const before = privateFiles();
    const lines = (await sh(batch)).out.trim().split('\n');
    expect(lines.map((line) => JSON.parse(line).result.stdout)).toEqual(
      Array.from({ length: 70 }, (_, at) => `${at + 1} unset unset\nshared`),
    );
    expect(privateFiles()).toEqual(before);
  });

  it('refuses a batch with more lines than jobs may wait', async () => {
    user.write('many.jsonl', '{}\n'.repeat(5_000_000));
    expect(await user.run('submit', 'say', '--jsonl', 'many.jsonl')).toMatchObject(refusal('at most 200000 jobs'));
    rmSync(join(user.dir, 'many.jsonl'));
  });

  it("gets the submitter's pass_env values, not those of the shell that started the host", async () => {
    await user.ok('stop', '--now', '--wait');
    expect(stdoutOf(await sh('API_KEY=first reelhost submit say a --wait'))).toBe('a first unset\n');
    expect(stdoutOf(await sh('API_KEY=second reelhost submit say a --wait'))).toBe('a second unset\n');
    expect(stdoutOf(await sh('reelhost submit say a --wait'))).toBe('a unset unset\n');
    const { id } = JSON.parse((await sh('API_KEY=wrong reelhost submit say a --wait --json')).out);
    expect(stdoutOf(await sh(`API_KEY=right reelhost retry ${id} --wait`))).toBe('a right unset\n');
    const warning = 'task say gets API_KEY as it was when the host started';
    expect((await user.run('schedules', 'add', 'say', 'word=a', '--cron', '0 0 29 2 *')).err).toContain(warning);
    expect((await sh(`mkdir in; reelhost watch in --task say --args '{"word":"{in}"}' --once`)).err).toContain(warning);
  });

  it('keeps the values of a host that its owner started, and suggests a reload there', async () => {
    await user.ok('stop', '--now', '--wait');
    await user.spawn('sh', '-c', 'API_KEY=meant exec reelhost up').says('broker.ready');
    const plain = await sh('reelhost submit say a --wait');
    expect([stdoutOf(plain), /warning/.test(plain.err)]).toEqual(['a meant unset\n', false]);
    expect((await sh('API_KEY=mine reelhost submit say a')).err).toContain('submit with --env API_KEY');
    expect(stdoutOf(await sh('API_KEY=mine reelhost submit say a --env API_KEY --wait'))).toBe('a mine unset\n');
    user.configure(`${CONFIG}\n[[task]]\nname = "new"\ncommand = ["true"]\n[commands]\nenabled = false`);
    expect((await user.run('submit', 'new')).err).toContain('not applied yet: reelhost reload');
    await user.ok('reload', '--wait');
    expect(await user.run('submit', '--', 'echo', 'a')).toMatchObject({ code: 78 });
  });
});
