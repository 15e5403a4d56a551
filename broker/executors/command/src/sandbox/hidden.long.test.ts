/** What a sandbox hides. Each test makes the thing itself, and a control shows that the same task reaches it unconfined. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { open } from 'node:fs/promises';
import { createServer } from 'node:net';
import { lastingSocketFolder } from '@reelhost/daemon/fs/temporary-folder';
import { SECRET_FILES_VARIABLE } from '@reelhost/daemon/tasks/task-sandbox';
import { requires } from '@reelhost/fixtures/harness';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { makeDesk, sh } from './task.test-kit.js';

vi.mock('@reelhost/daemon/fs/temporary-folder', { spy: true });

const SECRET = 'canary-of-the-owner';
const python = (code: string, ...words: string[]) => ['python3', '-c', code, ...words];

/** Everything that the task prints: first in a sandbox, then without one. */
async function both(desk, command: string[], options = {}) {
  const textOf = ({ result, error }) => {
    if (error !== undefined && (error.code !== 'command_failed' || error.details.notStarted)) throw error;
    return (result ?? error.details).stdout;
  };
  const confined = textOf(await desk.run(command, options));
  return { confined, control: textOf(await desk.run(command, { ...options, sandbox: false })) };
}

describe.runIf(requires('bubblewrap', 'python'))('a sandbox', { timeout: 120_000 }, () => {
  test.each([
    ['the home', '.ssh/key'],
    ['the working directory', 'work/notes'],
    ['the folder of file', 'scans/other.png'],
    ['the folder of out', 'done/a.earlier'],
    ['the temporary folder', '../temporary'],
    ['~/.local/share, beside a program in ~/.local/bin', '.local/share/keyring'],
  ])('hides a file in %s that the input names', async (_, name) => {
    const desk = await makeDesk();
    const program = desk.write('.local/bin/reader', '#!/bin/sh\ncat "$(cat "$1")"\n', 0o755);
    const args = { file: desk.write('scans/list', desk.write(name, SECRET)), out: desk.path('done/a') };
    expect(await both(desk, [program, '{file}', '{out}'], { args })).toEqual({ confined: '', control: SECRET });
  });

  test('does not treat the home as the prefix of a program in ~/bin', async () => {
    const desk = await makeDesk();
    desk.write('share/notes', SECRET);
    desk.write('bin/reader', '#!/bin/sh\ncat ~/share/notes\n', 0o755);
    expect(await both(desk, ['~/bin/reader'])).toEqual({ confined: '', control: SECRET });
  });

  test("shows a prefix's fonts and their configuration, but not its other settings", async () => {
    const desk = await makeDesk();
    desk.write('env/etc/fonts/fonts.conf', 'rules ');
    desk.write('env/fonts/Sans.ttf', 'font ');
    desk.write('env/etc/conda/activate.d/keys.sh', SECRET);
    desk.write('env/bin/draw', '#!/bin/sh\ncd ~/env; cat etc/fonts/* fonts/* etc/conda/*/*\n', 0o755);
    expect(await both(desk, ['~/env/bin/draw'])).toEqual({ confined: 'rules font ', control: `rules font ${SECRET}` });
  });

  test("grants nothing for a job's other values, or for a folder that the command names", async () => {
    const desk = await makeDesk();
    const args = { other: desk.write('private/a', SECRET) };
    const seen = await both(desk, sh('cat "$1" "$2/a"', '{other}', desk.path('private')), { args });
    expect(seen).toEqual({ confined: '', control: SECRET + SECRET });
  });

  test('hides what a link in a granted folder leads to', async () => {
    const desk = await makeDesk();
    desk.write('models/weights', 'weights ');
    symlinkSync(desk.write('private', SECRET), desk.path('models/link'));
    const seen = await both(desk, sh('cat ~/models/weights ~/models/link'), {
      sandbox: { read: [desk.path('models')] },
    });
    expect(seen).toEqual({ confined: 'weights ', control: `weights ${SECRET}` });
  });

  test("hides the host's keys inside a folder that is shown", async () => {
    const desk = await makeDesk();
    desk.write('etc/settings', 'settings ');
    desk.write('etc/reelhost/device.key', SECRET);
    const secrets = [desk.write('etc/token', SECRET), desk.path('etc/reelhost'), desk.path('etc/reelhost/device.key')];
    const options = {
      sandbox: { read: [desk.path('etc')] },
      env: { [SECRET_FILES_VARIABLE]: JSON.stringify(secrets) },
    };
    const seen = await both(desk, sh('cd ~/etc; cat settings token reelhost/device.key'), options);
    expect(seen).toEqual({ confined: 'settings ', control: `settings ${SECRET}${SECRET}` });
  });

  test.runIf(requires('root'))(
    "hides from root's job what others may not read in /etc, unless it is named",
    async () => {
      const desk = await makeDesk();
      const etc = mkdtempSync('/etc/reelhost-test-');
      onTestFinished(() => rmSync(etc, { recursive: true }));
      chmodSync(etc, 0o755);
      for (const [name, mode] of Object.entries({ closed: 0o750, unlisted: 0o711, open: 0o755 }))
        mkdirSync(`${etc}/${name}`, { mode });
      const modes = {
        public: 0o644,
        'unlisted/a': 0o644,
        key: 0o640,
        'closed/a': 0o644,
        'closed/b': 0o600,
        'open/key': 0o600,
      };
      for (const [name, mode] of Object.entries(modes)) writeFileSync(`${etc}/${name}`, `${name} `, { mode });
      const script = `cd ${etc}; cat ${Object.keys(modes).join(' ')}; :`;
      const beyondPublic = async (options, ...words) =>
        (await desk.print(sh(script, ...words), options)).replace(/^public unlisted\/a /, '+').trim();
      const granting = (name) => ({ sandbox: { read: [`${etc}/${name}`] } });
      const naming = (name) => ({ args: { assets: `${etc}/${name}` }, flags: ['--inputs', 'assets'] });
      expect(await beyondPublic({ sandbox: false })).toBe('+key closed/a closed/b open/key');
      expect(await beyondPublic({})).toBe('+');
      expect(await beyondPublic(granting('closed/b'))).toBe('+closed/b');
      expect(await beyondPublic(granting('closed'))).toBe('+closed/a closed/b');
      expect(await beyondPublic(granting('open'))).toBe('+open/key');
      expect(await beyondPublic({}, `${etc}/key`)).toBe('+key');
      expect(await beyondPublic({ args: { file: `${etc}/closed/b` } }, '{file}')).toBe('+closed/b');
      expect(await beyondPublic(naming('open'), '{assets}')).toBe('+open/key');
      expect(await beyondPublic(naming('closed'), '{assets}')).toBe('+closed/a closed/b');
      expect(await beyondPublic({ args: { file: `${etc}/public`, out: `${etc}/out` } }, '{file}', '{out}')).toBe('+');
      expect(await beyondPublic({ args: { file: `${etc}/public`, out: `${etc}/new/out` } }, '{file}', '{out}')).toBe(
        '+',
      );
    },
  );

  test.runIf(requires('root')).each([
    ['state directory', false],
    ['state directory and TMPDIR', true],
  ])("shows /etc with root's %s in another user's private folder", async (_, hasTemporary) => {
    const desk = await makeDesk();
    const [other, state] = [`${desk.root}/other`, `${desk.root}/other/state`];
    mkdirSync(state, { recursive: true, mode: 0o700 });
    chownSync(other, 1234, 1234);
    // A real host of root may be showing its own copy from the usual folders.
    vi.stubEnv('TMPDIR', hasTemporary ? other : desk.root);
    vi.mocked(lastingSocketFolder).mockReturnValue(`${desk.root}/tay-0`);
    onTestFinished(() => void vi.unstubAllEnvs().resetAllMocks());
    const sandbox = { places: { home: desk.home, state } };
    expect(await desk.print(['cat', '/etc/passwd'], { sandbox })).toBe(readFileSync('/etc/passwd', 'utf8'));
    expect(existsSync(`${desk.root}/${hasTemporary ? 'tay-0' : 'reelhost-0'}/sandbox/etc/passwd`)).toBe(true);
  });

  test.runIf(requires('root'))(
    "hides a private file in /etc that is replaced or made while root's job runs",
    async () => {
      const desk = await makeDesk();
      const etc = mkdtempSync('/etc/reelhost-test-');
      onTestFinished(() => rmSync(etc, { recursive: true }));
      chmodSync(etc, 0o755);
      writeFileSync(`${etc}/public`, 'public ', { mode: 0o644 });
      writeFileSync(`${etc}/key`, SECRET, { mode: 0o600 });
      symlinkSync(`${etc}/public`, `${etc}/link`);
      const gate = desk.path('work/gate');
      execFileSync('mkfifo', [gate]);
      const options = { sandbox: { read: [desk.path('work')] } };
      const seen = desk.print(sh(`cat gate; cd ${etc}; cat link key new; :`), options);
      const waiting = await open(gate, 'w');
      for (const name of ['key', 'new']) {
        writeFileSync(`${etc}/draft`, SECRET, { mode: 0o600 });
        renameSync(`${etc}/draft`, `${etc}/${name}`);
      }
      // A second job updates the copy that the first one sees.
      expect(await desk.print(sh(`cat ${etc}/*; :`), { job: { jobId: '2'.repeat(32) } })).toBe('public public ');
      await waiting.close();
      expect(await seen).toBe('public ');
    },
  );

  test("hides the host's /dev/shm, and has only the basic devices", async () => {
    const desk = await makeDesk();
    const folder = mkdtempSync('/dev/shm/reelhost-test-');
    onTestFinished(() => rmSync(folder, { recursive: true }));
    writeFileSync(`${folder}/a`, SECRET);
    expect(await both(desk, sh(`cat ${folder}/a`))).toEqual({ confined: '', control: SECRET });
    const { confined, control } = await both(desk, ['ls', '/dev']);
    const basic = 'core fd full null ptmx pts random shm stderr stdin stdout tty urandom zero';
    expect(confined.trim().split('\n').join(' ')).toBe(basic);
    expect(control.length).toBeGreaterThan(confined.length);
  });

  test.each(['input', 'models/weights', 'venv/lib/module', '.bashrc', 'done/other'])(
    'keeps %s unchanged',
    async (name) => {
      const desk = await makeDesk();
      const program = desk.write(
        'venv/bin/writer',
        `#!/bin/sh\nchmod 600 ~/${name}; echo changed >~/${name}; : >"$2"\n`,
        0o755,
      );
      const args = { file: desk.write('input', 'old'), out: desk.path('done/a') };
      const options = { args, sandbox: { read: [desk.write('models/weights', 'old')] } };
      const target = desk.write(name, 'old');
      await desk.print([program, '{file}', '{out}'], options);
      expect(readFileSync(target, 'utf8')).toBe('old');
      await desk.print([program, '{file}', '{out}'], { ...options, sandbox: false });
      expect(readFileSync(target, 'utf8')).toBe('changed\n');
    },
  );

  test('does not make the home writable for out=~/x', async () => {
    const desk = await makeDesk();
    const [command, args] = [sh('echo a >"$1.txt"; echo b >~/.profile', '{out}'), { out: desk.path('x') }];
    await desk.print(command, { args });
    expect([existsSync(desk.path('x.txt')), existsSync(desk.path('.profile'))]).toEqual([true, false]);
    await desk.print(command, { args, sandbox: false });
    expect(existsSync(desk.path('.profile'))).toBe(true);
  });

  test.each(['a TCP port', 'a Unix socket', 'an abstract socket'])('reaches no listener on %s', async (kind) => {
    const desk = await makeDesk();
    const path = kind === 'a Unix socket' ? `${desk.root}/s` : `\0${desk.root}`;
    const server = createServer((socket) => socket.end(SECRET));
    onTestFinished(() => void server.close());
    await once(kind === 'a TCP port' ? server.listen(0, '127.0.0.1') : server.listen(path), 'listening');
    const address = kind === 'a TCP port' ? { host: '127.0.0.1', port: server.address().port } : { path };
    const dial = desk.write('dial.cjs', `require('net').connect(${JSON.stringify(address)}).pipe(process.stdout)`);
    expect(await both(desk, [process.execPath, dial])).toEqual({ confined: '', control: SECRET });
  });

  test('neither sees nor signals another process', async () => {
    const desk = await makeDesk();
    const other = spawn('sleep', ['600'], { env: { CANARY: SECRET } });
    onTestFinished(() => void other.kill());
    const script = `kill -0 ${other.pid} && echo reached; cat /proc/${other.pid}/environ`;
    expect(await both(desk, sh(script))).toEqual({ confined: '', control: `reached\nCANARY=${SECRET}\0` });
  });

  test('passes only the variables that the configuration names, and no descriptor', async () => {
    const desk = await makeDesk();
    const env = { NAMED: 'given', HTTPS_PROXY: SECRET, REELHOST_TOKEN: SECRET, TAY_SOCKET_PATH: SECRET };
    const script = 'echo "$NAMED"; env; cat /proc/$PPID/environ';
    const { confined, control } = await both(desk, sh(script), { env, sandbox: { variables: ['NAMED'] } });
    expect(confined).toMatch(/^given\n/);
    expect([confined, control].map((text) => text.split(SECRET).length - 1)).toEqual([0, 3]);
    const args = { file: desk.write('input'), out: 'a' };
    expect(
      await desk.print(sh('find /proc/$$/fd -type l ! -lname /dev/null -printf "%f\\n"; :', '{file}', '{out}'), {
        args,
      }),
    ).toBe('1\n2\n');
  });

  test.runIf(process.arch === 'x64')('refuses io_uring, ptrace, foreign memory, keys and unusual sockets', async () => {
    const desk = await makeDesk();
    // The arguments name nothing, so the kernel answers the control with another error than EACCES.
    const calls = { io_uring: 425, ptrace: 101, read: 310, write: 311, getfd: 438, add: 248, ask: 249, keyctl: 250 };
    const code = `import ctypes, json, sys
libc = ctypes.CDLL(None, use_errno=True)
for name, number in json.loads(sys.argv[1]).items():
    if libc.syscall(number, -1, 0, 0, 0, 0, 0) == -1 and ctypes.get_errno() == 13: print(name)
for family in (1, 2, 10, 16, 38, 40):
    if libc.socket(family, -1, 0) == -1 and ctypes.get_errno() == 13: print(family)`;
    const refused = `${[...Object.keys(calls), 38, 40].join('\n')}\n`;
    expect(await both(desk, python(code, JSON.stringify(calls)))).toEqual({ confined: refused, control: '' });
  });
});
