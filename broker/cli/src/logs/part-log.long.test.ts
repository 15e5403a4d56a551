/** `logs NAME` on a real host with a talkative executor, a broken one, a task and a watch. */
import { spawnSync } from 'node:child_process';
import { until } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { User } from '../../tests/user.js';

const WAIT = { timeoutMs: 90_000, everyMs: 200 };
const executor = (name: string, script: string) =>
  `[[executor]]\nname = "${name}"\ncommand = ${JSON.stringify(['sh', '-c', script])}\n`;
const task = (name: string) => `[[task]]\nname = "${name}"\ncommand = ["sh", "-c", "echo noted >&2"]\noutputs = []\n`;
/** Its last line looks like one of `up` about another component. */
const TALK = `until test -e "$HOME/talk"; do sleep 0.1; done; seq 300
echo '{"level":30,"event":"talked","parts":["executor broken"]}'; exec sleep 600`;
/** Only its first run prints, so that later lines hide the traceback. */
const CRASH = 'mkdir "$HOME/crashed" 2>/dev/null && echo Traceback >&2; exit 78';
/** Some versions of Node warn of a missing file as they start. Like a stack trace, that warning names no task. */
const MISSING_CERTS = 'NODE_EXTRA_CA_CERTS=missing.pem';
const NODE_WARNS = spawnSync('env', [MISSING_CERTS, process.execPath, '-e', '0']).stderr.includes('missing.pem');
const KEPT = `${executor('talk', TALK)}count = 2\n${task('note')}[[watch]]\nfolder = "~/inbox"\ntask = "note"\n`;

let user: User;
let up: ReturnType<User['start']>;
const events = async (...words: string[]) =>
  (await user.ok('logs', '--json', ...words))
    .split('\n')
    .filter(Boolean)
    .map((line) => JSON.parse(line));
const partsIn = async (...words: string[]) => [...new Set((await events(...words)).map(({ part }) => part))].sort();

beforeAll(async () => {
  user = new User(KEPT + executor('broken', CRASH));
  user.write('inbox/.keep');
  up = user.spawn('env', MISSING_CERTS, 'reelhost', 'up');
  await up.says('up.part_restarts');
  await up.says('Traceback');
  await up.says('executor.ready');
  user.write('talk');
  await until(async () => (await events()).filter(({ event }) => event === 'talked').length > 0, WAIT);
}, 180_000);
afterAll(() => user.leave(), 90_000);

describe('logs NAME', { timeout: 180_000 }, () => {
  it("prints a component's lines and those of `up` about it, and counts only these", async () => {
    expect(await user.ok('logs')).not.toContain('Traceback');
    const out = await user.ok('logs', 'broken');
    expect(out).toMatch(/executor broken: started as .*\n[\s\S]*executor broken: Traceback/);
    expect(out).toContain('executor broken ended unexpectedly (exit code 78)');
    expect(out).not.toContain('talk');
    expect(await partsIn('broken', '-n', '2', '--since', '1h')).toEqual(['executor broken']);
    expect(await events('broken', '-n', '2')).toHaveLength(2);
  });

  it('takes the names of `restart`, and no other', async () => {
    expect(await partsIn('talk', '--since', '1h')).toEqual(['executor talk 1', 'executor talk 2']);
    expect(await partsIn('talk.2')).toEqual(['executor talk 2']);
    expect(await partsIn('inbox')).toEqual(['watch inbox']);
    expect(await partsIn('broker')).toEqual(['broker']);
    expect(await user.run('logs', 'talc', '-f')).toMatchObject({
      code: 2,
      out: '',
      err: expect.stringMatching(/has no "talc", only .*; did you mean talk\?/),
    });
  });

  it.runIf(NODE_WARNS)("prints the shared task process's lines for each task that it served", async () => {
    await expect.poll(() => user.ok('logs', 'note'), { timeout: 90_000 }).toMatch(/ tasks: .*missing\.pem/);
    expect(await user.ok('logs', 'tasks')).toContain('missing.pem');
  });

  it('combines with --job and --follow', async () => {
    const id = await user.ok('submit', 'note');
    expect(await user.ok('logs', 'note', '--job', id, '-f')).toContain(`job ${id.slice(0, 8)}: noted`);
    expect(await user.ok('logs', 'talk', '--job', id)).toContain('no line of talk names the job');
    const follower = user.spawn('sh', '-c', 'exec reelhost logs broken -f >&2');
    await follower.says('Traceback');
    await user.ok('restart', 'inbox');
    await user.run('restart', 'broken');
    await follower.says('restarting executor broken on request');
    follower.child.kill('SIGINT');
    expect((await follower.ended).err).not.toContain('inbox');
  });

  it('is what a job without a log points to', async () => {
    const id = await user.ok('submit', 'note', '--delay', '1000h');
    expect(await user.ok('jobs', id, '--log')).toMatch(/this job has no log; .*: reelhost logs NAME$/);
  });

  it('finds a removed executor and those of a stopped host, and prefers a current component', async () => {
    const reload = (config: string) => {
      user.write('home/config/config.toml', config);
      return user.ok('reload');
    };
    await reload(KEPT);
    expect(await user.ok('logs', 'broken')).toMatch(/Traceback[\s\S]*reloaded: stopped executor broken/);
    await reload(KEPT + task('broken'));
    expect(await user.ok('logs', 'broken')).not.toMatch(/Traceback|missing\.pem/);
    await user.ok('stop', '--now', '--wait');
    await up.ended;
    expect(await partsIn('talk.2')).toEqual(['executor talk 2']);
    expect((await user.run('logs', 'broken')).err).toContain('name "executor broken" or "task broken"');
    expect(await user.ok('logs', 'executor broken')).toContain('Traceback');
  });
});
