/** A second user with access to the socket tries to run the owner's commands, and to read their environment. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  chownSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { requires, SharedBuild } from '@reelhost/fixtures/harness';
import { expect, onTestFinished, test } from 'vitest';
import { eventually } from '../../tests/owner.js';

const [OWNER, OTHER_USER] = [4_321, 4_322];
const TASK = 'reelhost.command.v1';
const SECRET = 'canary-of-the-owner';

/** Sends requests on the bare socket, as a program without our checks would. Prints all frames up to the awaited one. */
const PEER = `
const [socket, mode, awaited, ...requests] = process.argv.slice(1);
const link = require('node:net').connect(socket);
const hello = { type: 'hello', mode, runtime_id: 'stranger', max_concurrency: mode === 'client' ? 0 : 1, extensions: ['reelhost.1'] };
for (const [at, request] of [hello, ...requests.map((text) => JSON.parse(text))].entries()) {
  const body = Buffer.from(JSON.stringify({ version: 1, request_id: 'r' + at, ...request }));
  const head = Buffer.alloc(4);
  head.writeUInt32BE(body.length);
  link.write(Buffer.concat([head, body]));
}
let seen = Buffer.alloc(0);
link.on('data', (chunk) => {
  for (seen = Buffer.concat([seen, chunk]); seen.length >= 4 && seen.length >= 4 + seen.readUInt32BE(); ) {
    const text = seen.toString('utf8', 4, 4 + seen.readUInt32BE());
    seen = seen.subarray(4 + seen.readUInt32BE());
    if (text.includes(awaited)) link.destroy(void console.log(text));
  }
});`;

test.runIf(requires('root'))(
  "another user of the socket can neither run nor read the owner's commands",
  { timeout: 240_000 },
  async () => {
    const build = new SharedBuild();
    const dir = realpathSync(mkdtempSync(join(tmpdir(), 'rh-two-')));
    const [home, socket] = [join(dir, 'home'), join(dir, 'tay.sock')];
    mkdirSync(home, { mode: 0o700 });
    for (const path of [dir, home]) chownSync(path, OWNER, OWNER);
    chmodSync(dir, 0o750);
    const config = join(dir, 'config.toml');
    const configure = (...flags) => {
      const args = JSON.stringify(['--socket-mode', '0660', ...flags]);
      const mask = '[[task]]\nname = "mask"\ncommand = ["sh", "-c", "umask"]\n';
      writeFileSync(
        config,
        `[broker]\nargs = ${args}\n${mask}[[task]]\nname = "gate"\ncommand = ["test", "-e", "open"]\n`,
      );
      chmodSync(config, 0o644);
    };
    const env = {
      PATH: process.env['PATH'],
      HOME: home,
      REELHOST_HOME: home,
      REELHOST_CONFIG: config,
      TAY_SOCKET_PATH: socket,
    };
    const as = (uid, args, more = {}) =>
      new Promise((resolve) => {
        const options = { uid, gid: OWNER, cwd: uid === OWNER ? home : dir, env: { ...env, ...more } };
        execFile(build.node, args, options, (error, out, err) =>
          resolve({ code: error?.code ?? 0, out: out.trim(), err }),
        );
      });
    const owner = (...args) => as(OWNER, [build.reelhost, ...args], { SECRET });
    const send = async (mode, awaited, request, user = OTHER_USER) =>
      JSON.parse((await as(user, ['-e', PEER, socket, mode, awaited, JSON.stringify(request)])).out);
    const ask = (request) => send('client', '"r1"', request);
    const askAsOwner = (request) => send('client', '"r1"', request, OWNER);
    const endOf = (id) =>
      eventually(async () => {
        const { job } = await askAsOwner({ type: 'status', job_id: id });
        expect(job.completed_at).not.toBeNull();
        return job.errors[0]?.type ?? job.state;
      });
    const enqueue = async (args, options) => endOf((await ask({ type: 'enqueue', task: TASK, args, options })).job_id);
    const runs = () => readFileSync(join(home, 'runs'), 'utf8');

    configure();
    const up = spawn(build.node, [build.reelhost, 'up'], { uid: OWNER, gid: OWNER, cwd: home, env, stdio: 'ignore' });
    const ended = once(up, 'exit');
    onTestFinished(async () => {
      up.kill('SIGTERM');
      await ended;
      build.close();
      rmSync(dir, { recursive: true });
    }, 60_000);
    await eventually(() => expect(readdirSync(dir)).toContain('tay.sock'));

    const command = ['--', 'sh', '-c', 'echo ran >> runs; test -e open'];
    const failed = (await owner('submit', ...command)).out;
    expect(await endOf(failed)).toBe('command_failed');
    const cancelled = (await owner('submit', '--delay', '1h', ...command)).out;
    await owner('cancel', cancelled);
    for (const id of [failed, cancelled])
      expect(await ask({ type: 'retry', job_id: id })).toMatchObject({ error: { code: 'not_found' } });

    // A retry of the task's job would run the owner's command after it.
    const gate = (await owner('submit', 'gate')).out;
    const after = (await owner('submit', '--after', gate, ...command)).out;
    expect(await endOf(after)).toBe('dependency_failed');
    expect(await ask({ type: 'retry', job_id: gate })).toMatchObject({ error: { code: 'not_found' } });

    const { data: job } = await askAsOwner({ type: 'inspect', what: 'job', id: failed });
    expect(JSON.stringify(job)).not.toMatch(/canary|echo ran/);
    const forged = { argv: ['touch', 'forged'], id: failed };
    expect(await enqueue(job.args, { cwd: home, umask: 0 })).toBe('no_order');
    expect(await enqueue(forged, { id: `${'f'.repeat(20)}${failed.slice(20)}`, cwd: home })).toBe('no_order');
    expect(await ask({ type: 'enqueue', task: TASK, args: job.args, options: { id: failed, cwd: dir } })).toMatchObject(
      {
        error: { code: 'invalid_enqueue' },
      },
    );
    await ask({ type: 'schedule', task: TASK, args: forged, every_ms: 3_600_000, options: {} });
    const [fired] = (await ask({ type: 'inspect', what: 'jobs', limit: 1 })).data;
    expect(await endOf(fired.id)).toBe('no_order');
    expect((await as(OTHER_USER, [build.reelhost, 'submit', '--', 'touch', 'forged'])).code).not.toBe(0);

    // While the host's executor is busy, the stranger's gets an ordinary job, but not the older command.
    const busy = (await owner('submit', '--', 'sleep', '600')).out;
    const taken = (await owner('submit', ...command)).out;
    const ordinary = (await owner('submit', 'theirs')).out;
    const execute = await send('worker', '"execute"', { type: 'register_tasks', tasks: [TASK, 'theirs'] });
    expect(execute).toMatchObject({ job_id: ordinary });
    await owner('cancel', busy, taken);
    expect(runs()).toBe('ran\n');

    // A task with a program's name takes no command, while the stranger serves it or afterwards.
    const ambiguous = { code: 2, out: '', err: expect.stringContaining('a task of another user') };
    const served = send('worker', '"execute"', { type: 'register_tasks', tasks: ['whoami'] });
    await eventually(async () =>
      expect(JSON.stringify(await ask({ type: 'inspect', what: 'runtimes' }))).toContain('whoami'),
    );
    expect(await owner('submit', '--', 'whoami')).toMatchObject(ambiguous);
    await owner('submit', 'whoami');
    await owner('cancel', (await served).job_id);
    expect(await owner('submit', '--', 'whoami')).toMatchObject(ambiguous);

    // No value of a job that the stranger has served or submitted reaches a command, and the umask stays the host's.
    const theirs = (await ask({ type: 'enqueue', task: 'mask', args: {}, options: { umask: 0 } })).job_id;
    expect(await endOf(theirs)).toBe('completed');
    expect(Number.parseInt((await ask({ type: 'result', job_id: theirs })).result.stdout, 8)).toBe(process.umask());
    await owner('cancel', ordinary);
    const using = (id) =>
      owner(
        'submit',
        '--follow',
        '--after',
        id,
        '--run-if',
        'always',
        '--env',
        'V={after.stdout}',
        '--',
        'printenv',
        'V',
      );
    for (const id of [ordinary, theirs])
      expect(await using(id)).toMatchObject({ code: 1, out: '', err: expect.stringContaining('is not trusted') });
    expect(await using((await owner('submit', 'mask')).out)).toMatchObject({
      code: 0,
      out: expect.stringMatching(/^0/),
    });

    writeFileSync(join(home, 'open'), '');
    await endOf(gate);
    await owner('retry', gate);
    expect(await endOf(after)).toBe('completed');
    expect(runs()).toBe('ran\nran\n');

    // Once retention has forgotten a job, its id is free for anybody.
    configure('--retain-jobs', '0');
    await owner('reload', '--wait');
    await eventually(() => expect(readdirSync(join(home, 'state/commands'))).toEqual(['claims']));
    await owner('restart', 'broker', '--wait');
    const replay = { type: 'enqueue', task: TASK, args: {}, options: { id: failed }, watch: true };
    expect(await send('client', 'job_settled', replay)).toMatchObject({ error: { type: 'no_order' } });
    expect(runs()).toBe('ran\nran\n');
  },
);
