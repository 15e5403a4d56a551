/** `top` in tmux, on one real host. The cases build on each other. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { requires, Tmux } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { eventually, Owner } from '../../tests/owner.js';

const NOISY = String.raw`printf '\033]2;evil\007\033[2J\033[31mred\t日本\n10%%\r99%%\n'
until [ -e go ]; do sleep 0.2; done; echo later >&2; exec sleep 600`;

describe.skipIf(!requires('program:tmux'))('`top` in a terminal', () => {
  let owner: Owner;
  let tmux: Tmux;
  const ids = {};
  const short = (name) => ids[name].slice(0, 8);
  const selected = (name, rest = '') => new RegExp(`^> ${short(name)}.*${rest}`, 'm');
  const read = (file) => readFileSync(join(owner.dir, file), 'utf8');

  async function open() {
    await tmux.press('NO_COLOR=1 reelhost top', 'Enter');
    return tmux.shows(/q quit/);
  }

  async function expectRestored() {
    await eventually(async () =>
      expect(await tmux.run('display', '-p', '#{alternate_on} #{cursor_flag} #{wrap_flag}')).toBe('0 1 1\n'),
    );
  }

  beforeAll(async () => {
    owner = new Owner('[resources]\ngpu = ["a"]\n');
    tmux = await Tmux.start({ dir: owner.dir, env: { ...owner.env, SHELL: '/bin/sh' }, columns: 80, rows: 24 });
  });
  afterAll(async () => {
    await tmux.close();
    await owner.leave();
  });

  it('opens without a host, and shows the jobs of one that starts', async () => {
    expect(await open()).toContain('not running');
    ids.failed = await owner.ok('submit', '--', 'test', '-e', 'go');
    ids.noisy = await owner.ok('submit', '--uses', 'gpu', '--', 'sh', '-c', NOISY);
    ids.first = await owner.ok('submit', '--uses', 'gpu', '--env', 'TOKEN=hunter2', '--', 'true');
    ids.second = await owner.ok('submit', '--uses', 'gpu', '--', 'true');
    // The counts are read before the queue, so they can lag behind it for one refresh.
    const screen = await tmux.shows(
      /holds gpu a\n.*Waiting.*\n.*TOKEN=… true .*resource gpu.*\n.* true [\s\S]*1 of 1 in use · 2 waiting[\s\S]*exit 1/,
    );
    expect(screen).not.toMatch(/hunter2|reelhost\.command/);
    expect(await tmux.screen(true)).not.toContain('\x1b');
    expect(await owner.ok('jobs')).toMatch(/TOKEN=… true[\s\S]* s +running/);
  });

  it('follows output, which cannot control the terminal', async () => {
    await tmux.press('Down', 'o');
    await tmux.shows(/Output.*\nred {5}日本\n99%\n/);
    owner.write('go');
    await tmux.shows(/99%\nlater\n/);
    expect(await tmux.run('display', '-p', '#{pane_title}')).not.toContain('evil');
    await tmux.press('q');
  });

  it('changes a priority, cancels and retries the selected job, and shows each result', async () => {
    await tmux.press('Down', 'Down', '+', 'Enter');
    await tmux.shows(/Waiting.*\n> .*\[\+1\][\s\S]*has priority 1/);
    expect(await owner.inspect(ids.second)).toMatchObject({ priority: 1 });
    await tmux.press('c', 'y');
    await tmux.shows(selected('second', 'cancelled'));
    await tmux.press('Down', '+', '9999999', 'Enter');
    await tmux.shows(/a whole number from/);
    await tmux.press('End', 'r', 'y');
    await tmux.shows(selected('failed', 'done'));
    expect(await owner.inspect(ids.first)).toMatchObject({ state: 'available' });
  });

  it('pauses, suspends and resumes', async () => {
    await tmux.press('p');
    await tmux.shows(/reelhost {2}paused[\s\S]*u resume/);
    await tmux.press('P', 'y');
    await tmux.shows(/suspended.*holds gpu a/);
    await tmux.press('u');
    await tmux.shows(/reelhost {2}healthy[\s\S]*resumed/);
  });

  it('acts on the host of --socket, not on the one of the default state directory', async () => {
    owner.write('other/state/keep');
    await tmux.press('q');
    await expectRestored();
    await tmux.press(`NO_COLOR=1 REELHOST_HOME=other reelhost top --socket ${owner.places.socket}`, 'Enter');
    await tmux.shows(/q quit/);
    await tmux.press('p');
    await tmux.shows(/reelhost {2}paused/);
    expect(readdirSync(join(owner.dir, 'other/state'))).toEqual(['keep']);
    await tmux.press('Down', 'o');
    await tmux.shows(/99%\nlater\n/);
    await tmux.press('q', 'u');
    await tmux.shows(/reelhost {2}healthy[\s\S]*resumed/);
  });

  it('lists the head of a long queue, and follows the size of the window', async () => {
    const enqueue = (client, at) => client.enqueue({ task: `later.${at}`, args: {}, priority: at === 300 ? 5 : 0 });
    await owner.ask((client) => Promise.all(Array.from({ length: 600 }, (_, at) => enqueue(client, at))));
    await tmux.shows(/Waiting 1-\d+ of 601.*\n.*later\.300 .*\n.*TOKEN.*\n.*later\.0 /);
    await tmux.run('resize-window', '-x', '160', '-y', '50');
    await tmux.shows(/later\.20 [\s\S]*^─{160}$/m);
  });

  it('gives the terminal back at Ctrl-Z, and takes it again after fg', async () => {
    await tmux.press('C-z');
    await tmux.shows(/Stopped/);
    await expectRestored();
    await tmux.press('fg', 'Enter');
    await tmux.shows(/q quit/);
    await tmux.press('Home');
    await tmux.shows(selected('noisy'));
  });

  it('stays open when the host stops', async () => {
    await owner.ok('stop', '--now', '--wait');
    await tmux.shows(/not running/);
    await tmux.press('q');
    await expectRestored();
  });

  it.each([
    ['q', 0],
    ['C-c', 0],
    ['SIGTERM', 0],
    ['SIGHUP', 129],
    ['SIGUSR2', 1],
  ])('restores the terminal after %s', async (how, code) => {
    // The signal stands for a bug: its handler throws.
    owner.write('bug.cjs', 'process.on("SIGUSR2", () => { throw new Error("a bug"); });');
    owner.write(
      'session.sh',
      `before=$(stty -g); NODE_OPTIONS='-r ./bug.cjs' sh -c 'echo $$ >pid; exec reelhost top'
      code=$?; [ "$before" = "$(stty -g)" ] && echo "${how} restored $code"`,
    );
    await tmux.press('clear; sh session.sh', 'Enter');
    await tmux.shows(/q quit/);
    if (how.startsWith('SIG')) process.kill(Number(read('pid')), how);
    else await tmux.press(how);
    const screen = await tmux.shows(/ restored \d/);
    expect(screen).toContain(`${how} restored ${code}`);
    expect(screen.includes('Error: a bug')).toBe(how === 'SIGUSR2');
    await expectRestored();
  });
});
