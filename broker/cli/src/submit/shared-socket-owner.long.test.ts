/** On a shared socket, the owner's programs that know nothing of `PATH.me` count as the owner, and nobody else does. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { requires, SharedBuild } from '@reelhost/fixtures/harness';
import { afterAll, expect, onTestFinished, test, vi } from 'vitest';
import { eventually } from '../../tests/owner.js';

vi.setConfig({ testTimeout: 240_000 });
const [OWNER, OTHER_USER] = [4_331, 4_332];
const SHARED = '[broker]\nargs = ["--socket-mode", "0660"]\n';
const build = new SharedBuild();
afterAll(() => build.close());

/** Speaks on the bare socket. With `serve`, each job's result is a path. With `ask`, it prints the reply to one request. */
const PROGRAM = `
const [verb, what] = process.argv.slice(2);
const link = require('node:net').connect(process.env.TAY_SOCKET_PATH);
let [sent, seen] = [0, Buffer.alloc(0)];
function send(message) {
  const body = Buffer.from(JSON.stringify({ version: 1, request_id: 'r' + sent++, ...message }));
  const head = Buffer.alloc(4);
  head.writeUInt32BE(body.length);
  link.write(Buffer.concat([head, body]));
}
if (verb === 'serve') {
  send({ type: 'hello', mode: 'worker', runtime_id: 'old-' + what, max_concurrency: 1 });
  send({ type: 'register_tasks', tasks: [what] });
} else {
  send({ type: 'hello', mode: 'client', runtime_id: 'old', max_concurrency: 0, extensions: ['reelhost.1'] });
  send(JSON.parse(what));
}
link.on('data', (chunk) => {
  for (seen = Buffer.concat([seen, chunk]); seen.length >= 4 && seen.length >= 4 + seen.readUInt32BE(); ) {
    const message = JSON.parse(seen.toString('utf8', 4, 4 + seen.readUInt32BE()));
    seen = seen.subarray(4 + seen.readUInt32BE());
    const { type, reservation_id, execution_id } = message;
    if (verb === 'ask' && message.request_id === 'r1') link.destroy(void console.log(JSON.stringify(message)));
    if (type !== 'execute') continue;
    send({ type: 'started', reservation_id, execution_id });
    send({ type: 'succeeded', reservation_id, execution_id, result: { path: '/made/by/' + what } });
  }
});`;

/** Hides the binaries of koffi in a mount namespace of the command's own. */
const withoutKoffi = () => [
  ...['unshare', '--mount', 'sh', '-ec', 'mount -t tmpfs none "$0"; exec "$@"'],
  build.path('node_modules/@koromix'),
];

const asUser = (uid) => ['setpriv', `--reuid=${uid}`, `--regid=${OWNER}`, '--clear-groups'];
const executorBlock = (name, command) => `[[executor]]\nname = "${name}"\ncommand = ${JSON.stringify(command)}\n`;

/** @param prefix the words that start a process as the host's owner */
async function startHost(configOf, prefix = asUser(OWNER), ownerId = OWNER) {
  const dir = realpathSync(mkdtempSync(join(tmpdir(), 'rh-peer-')));
  const [home, socket, config, program] = ['home', 'tay.sock', 'config.toml', 'old.cjs'].map((name) => join(dir, name));
  mkdirSync(home, { mode: 0o700 });
  const old = (...args) => [build.node, program, ...args];
  writeFileSync(program, PROGRAM);
  writeFileSync(config, configOf(old));
  for (const path of [dir, home, config]) chownSync(path, ownerId, OWNER);
  for (const path of [program, config]) chmodSync(path, 0o644);
  chmodSync(dir, 0o750);
  const env = { PATH: process.env.PATH, HOME: home, REELHOST_HOME: home, REELHOST_CONFIG: config };
  const options = { cwd: dir, env: { ...env, TAY_SOCKET_PATH: socket } };
  const started = [];
  const start = ([file, ...args]) => {
    const child = spawn(file, args, { ...options, stdio: 'ignore' });
    started.push({ child, ended: once(child, 'exit') });
  };
  onTestFinished(async () => {
    for (const { child } of started) child.kill('SIGTERM');
    await Promise.all(started.map(({ ended }) => ended));
    rmSync(dir, { recursive: true });
  }, 60_000);
  const run = ([file, ...args]) =>
    new Promise((resolve) => {
      execFile(file, args, options, (error, out, err) => resolve({ code: error?.code ?? 0, out: out.trim(), err }));
    });
  const cli = (...args) => run([...prefix, build.node, build.reelhost, ...args]);
  const ask = async (user, request) => JSON.parse((await run([...user, ...old('ask', JSON.stringify(request))])).out);
  start(['sh', '-c', 'umask 077; exec "$@"', 'sh', ...prefix, build.node, build.reelhost, 'up']);
  await eventually(() => expect(existsSync(socket)).toBe(true));
  return {
    dir,
    socket,
    cli,
    ask,
    serve: (uid, task) => start([...asUser(uid), ...old('serve', task)]),
    /** Runs the task, and a command that prints the path in its result. */
    async chain(task, ...next) {
      const { out: id } = await cli('submit', task);
      const last = next.length > 0 ? next : ['--', 'printenv', 'P'];
      return cli('submit', '--follow', '--after', id, '--env', 'P={after.result.path}', ...last);
    },
    async isOwner(user) {
      const { job_id } = await ask(user, { type: 'enqueue', task: 'nobody-serves', args: {}, options: {} });
      return (await ask(user, { type: 'inspect', what: 'job', id: job_id })).data.foreign === undefined;
    },
    async doctor(check = 'socket_user') {
      return JSON.parse((await cli('doctor', '--json')).out).checks.find(({ code }) => code === check);
    },
  };
}

const canRun = requires('root', 'program:setpriv');
const trusted = (task) => ({ code: 0, out: `/made/by/${task}` });
const HIDDEN = { error: { code: 'not_found' } };
const UNTRUSTED = { code: 1, out: '', err: expect.stringContaining('is not trusted') };

test.runIf(canRun)("the owner's plain clients and executors have the owner's rights", async () => {
  const host = await startHost(
    () => `${SHARED}
[[task]]
name = "show"
command = ["printenv", "P"]
allow_env = ["P"]
[[task]]
name = "mask"
command = ["sh", "-c", "umask"]
[[task]]
name = "gate"
command = ["false"]
`,
  );
  host.serve(OWNER, 'whoami');
  host.serve(OTHER_USER, 'theirs');
  expect(await host.chain('whoami')).toMatchObject(trusted('whoami'));
  expect(await host.chain('whoami', 'show')).toMatchObject(trusted('whoami'));
  expect(await host.chain('theirs')).toMatchObject(UNTRUSTED);
  expect(await host.cli('submit', '--', 'whoami')).toMatchObject({ code: 0, err: expect.stringContaining('the task') });

  const maskOf = async (uid) => {
    const { job_id } = await host.ask(asUser(uid), {
      type: 'enqueue',
      task: 'mask',
      args: {},
      options: { umask: 0o022 },
    });
    return eventually(async () => (await host.ask(asUser(uid), { type: 'result', job_id })).result.stdout.trim());
  };
  expect([await maskOf(OWNER), await maskOf(OTHER_USER)]).toEqual(['0022', '0077']);

  const { out: gate } = await host.cli('submit', 'gate');
  await host.cli('submit', '--wait', '--after', gate, '--', 'true');
  const retry = { type: 'retry', job_id: gate };
  expect(await host.ask(asUser(OTHER_USER), retry)).toMatchObject(HIDDEN);
  expect(await host.ask(asUser(OWNER), retry)).toMatchObject({ type: 'retried' });
  expect([await host.doctor(), await host.doctor('system_calls')]).toMatchObject([{ state: 'pass' }, undefined]);
});

test.runIf(canRun)(
  'the owner is known at once after chmod, and a wrapper that adds ".me" works with mode 0600',
  async () => {
    const wrapper = ['sh', '-c', 'TAY_SOCKET_PATH=$TAY_SOCKET_PATH.me exec "$@"', 'sh'];
    const host = await startHost((old) => executorBlock('wrapped', [...wrapper, ...old('serve', 'wrapped')]));
    expect(await host.chain('wrapped')).toMatchObject(trusted('wrapped'));
    chmodSync(host.socket, 0o660);
    host.serve(OWNER, 'early');
    expect([await host.isOwner(asUser(OWNER)), await host.isOwner(asUser(OTHER_USER))]).toEqual([true, false]);
    expect(await host.chain('early')).toMatchObject(trusted('early'));
  },
);

test.runIf(canRun && requires('mount'))(
  'without koffi only the private paths are trusted, and doctor says so',
  async () => {
    const configOf = (old) => SHARED + executorBlock('own', old('serve', 'own'));
    const host = await startHost(configOf, [...withoutKoffi(), ...asUser(OWNER)]);
    expect(await host.chain('own')).toMatchObject(trusted('own'));
    const onOwnerSocket = [...asUser(OWNER), 'env', `TAY_SOCKET_PATH=${host.socket}.me`];
    expect([await host.isOwner(asUser(OWNER)), await host.isOwner(onOwnerSocket)]).toEqual([false, true]);
    expect(await host.doctor()).toMatchObject({
      state: 'warn',
      message: expect.stringContaining('koffi cannot be loaded'),
      fix: expect.stringContaining('private_socket = false'),
    });
    expect(await host.doctor('system_calls')).toMatchObject({
      state: 'warn',
      message: expect.stringContaining('Cannot find the native Koffi module'),
      fix: expect.stringContaining('install reelhost again'),
    });
  },
);

/** Changes the user where the configuration does not show it. */
const AS_OTHER_USER = ['sh', '-c', 'exec $SWITCH "$@"', 'sh'];
const SWITCH = `env = { SWITCH = "${asUser(OTHER_USER).join(' ')}" }\n`;

test.runIf(canRun)("an executor or a task's program that changes its user still connects, as that user", async () => {
  const request = JSON.stringify({ type: 'enqueue', task: 'nobody-serves', args: {}, options: {} });
  const configOf = (old) => `${SHARED}
${executorBlock('own', old('serve', 'own'))}
${executorBlock('other', [...AS_OTHER_USER, ...old('serve', 'other')])}${SWITCH}
[[task]]
name = "nested"
command = ${JSON.stringify([...asUser(OTHER_USER), 'sh', '-c', 'exec "$@" "$REQUEST"', 'sh', ...old('ask')])}
env = { REQUEST = '${request}' }
`;
  const host = await startHost(configOf, asUser(0), 0);
  expect(await host.cli('submit', '--follow', 'nested')).toMatchObject({ out: expect.stringContaining('job_id') });
  expect(await host.chain('own')).toMatchObject(trusted('own'));
  expect(await host.chain('other')).toMatchObject(UNTRUSTED);
});

test.runIf(canRun && requires('mount'))('without koffi, private_socket = false admits another user', async () => {
  const configOf = (old) =>
    `${SHARED}${executorBlock('other', [...AS_OTHER_USER, ...old('serve', 'other')])}${SWITCH}private_socket = false\n`;
  const host = await startHost(configOf, [...withoutKoffi(), ...asUser(0)], 0);
  expect(await host.chain('other')).toMatchObject(UNTRUSTED);
});

test.runIf(canRun && requires('bubblewrap'))('an unmapped user is not an owner who has the overflow id', async () => {
  const asNobody = [...asUser(OWNER), 'unshare', '--user', '--map-user=65534', '--map-group=65534'];
  const host = await startHost(() => SHARED, asNobody);
  expect(await host.isOwner(asUser(OTHER_USER))).toBe(false);
  expect(await host.doctor()).toMatchObject({ state: 'warn', message: expect.stringContaining('user namespace') });
});

test.runIf(canRun)("another user cannot send the owner's files to a gateway", async () => {
  const host = await startHost(
    () => `${SHARED}[[task]]\nname = "ocr"\ngateway = "https://gateway.invalid"\ntoken_file = "none"\n`,
  );
  const failureOf = async (uid) => {
    const request = { type: 'enqueue', task: 'ocr', args: { file: 'config.toml' }, options: {} };
    return (await host.cli('wait', (await host.ask(asUser(uid), request)).job_id)).err;
  };
  expect(await failureOf(OTHER_USER)).toContain('owner_only');
  expect(await failureOf(OWNER)).toContain('token_missing');
});

test.runIf(canRun && requires('system-ffmpeg'))("another user cannot repeat the owner's encode", async () => {
  const host = await startHost(() => `${SHARED}[[executor]]\nname = "ffmpeg"\n`);
  const asOtherUser = (request) => host.ask(asUser(OTHER_USER), request);
  const retry = (job_id) => asOtherUser({ type: 'retry', job_id });
  const enqueue = async (user, task) => (await host.ask(user, { type: 'enqueue', task, args: {}, options: {} })).job_id;
  const encode = async (...flags) =>
    (await host.cli('run', '--detach', ...flags, '--', '-y', '-f', 'lavfi', '-i', 'sine=d=0.1', 'out.wav')).out;
  const output = join(host.dir, 'out.wav');

  await host.cli('pause');
  const cancelled = await encode();
  const open = await enqueue(asUser(OWNER), 'nobody-serves');
  await encode('--after', open);
  await host.cli('cancel', cancelled, open);
  writeFileSync(output, 'newer');
  chownSync(output, OWNER, OWNER);
  await host.cli('resume');

  expect(await retry(cancelled)).toMatchObject(HIDDEN);
  expect(await retry(open)).toMatchObject({ type: 'retried', revived: [] });
  expect(readFileSync(output, 'utf8')).toBe('newer');
  expect(await host.cli('retry', cancelled, '--wait')).toMatchObject({ code: 0 });
  expect(readFileSync(output, 'latin1')).toMatch(/^RIFF/);
});

test.runIf(canRun && requires('system-ffmpeg', 'mount')).each([
  ['works', () => []],
  ['fails', withoutKoffi],
])("another user cannot reuse a forgotten encode's id if the lookup of users %s", async (_, wrapper) => {
  const host = await startHost(
    () => '[broker]\nargs = ["--socket-mode", "0660", "--retain-jobs", "0"]\n[[executor]]\nname = "ffmpeg"\n',
    [...wrapper(), ...asUser(OWNER)],
  );
  const asOtherUser = (request) => host.ask(asUser(OTHER_USER), request);
  await host.cli('pause');
  const { out: id } = await host.cli('run', '--detach', '--', '-y', '-f', 'lavfi', '-i', 'sine=d=0.1', 'out.wav');
  await host.cli('cancel', id);
  await eventually(async () => expect((await host.cli('jobs', '--json')).out).not.toContain(id));
  // The broker keeps recent jobs in its memory too.
  await host.cli('restart', 'broker', '--wait');
  const output = join(host.dir, 'out.wav');
  writeFileSync(output, 'newer');
  chownSync(output, OWNER, OWNER);
  await host.cli('resume');

  const request = { type: 'enqueue', task: 'reelhost.run.v1', args: {}, options: { id } };
  expect(await asOtherUser(request)).toMatchObject({ type: 'enqueued' });
  expect((await host.cli('wait', id)).code).not.toBe(0);
  expect(readFileSync(output, 'latin1').slice(0, 5)).toBe('newer');
});
