/** What a sandboxed job can do: its program, its outputs, its errors and its limits. */
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync, symlinkSync } from 'node:fs';
import { requires } from '@reelhost/fixtures/harness';
import { describe, expect, test } from 'vitest';
import { makeDesk, SYSTEM_PATH, sh } from './task.test-kit.js';

const filesIn = (folder: string) => readdirSync(folder, { recursive: true }).sort();
const isUsable = requires('bubblewrap', 'python');
const SLOW = { timeout: 120_000 };

describe.runIf(isUsable)('the program', SLOW, () => {
  test('is found through PATH, links and #! lines, with the prefix of each', async () => {
    const desk = await makeDesk();
    desk.write('runtimes/v1/share/greeting', 'from the runtime\n');
    desk.write(
      'runtimes/v1/bin/lang',
      '#!/bin/sh\ncat ~/runtimes/current/share/greeting ~/.local/share/tools/a/lib64/data\n',
      0o755,
    );
    symlinkSync('v1', desk.path('runtimes/current'));
    desk.write('.local/share/tools/a/lib64/data', 'from the tool\n');
    desk.write('.local/share/tools/a/bin/tool', '#!/usr/bin/env -S A=1 lang -x\n', 0o755);
    mkdirSync(desk.path('.local/bin'));
    symlinkSync('../share/tools/a/bin/tool', desk.path('.local/bin/tool'));
    const env = { PATH: `${desk.path('.local/bin')}:${desk.path('runtimes/current/bin')}:${SYSTEM_PATH}` };
    expect(await desk.print(['tool'], { env })).toBe('from the runtime\nfrom the tool\n');
  });

  test('reads the files that its command names, its working_dir and its input, at their own paths', async () => {
    const desk = await makeDesk();
    desk.write('project/data', 'data ');
    desk.write('work/a b.txt', 'input');
    const script = desk.write(
      'tools/run.sh',
      'cat "$(echo "$1" | cut -d= -f2)" data "$2"; echo " $2 $PWD" >/dev/stdout',
    );
    const command = ['sh', script, `--settings=${desk.write('settings', 'settings ')}`, '{file}', '/dev/stdout'];
    const printed = await desk.print(command, {
      args: { file: 'a b.txt' },
      flags: ['--working-dir', desk.path('project')],
    });
    expect(printed).toBe(`settings data input ${desk.path('work/a b.txt')} ${desk.path('project')}\n`);
  });

  test('may signal its children, change modes, listen, and write to its home, /tmp and /dev/shm', async () => {
    const desk = await makeDesk();
    const script = `set -e; sleep 60 & kill $!; for d in ~ /tmp /dev/shm; do echo >$d/.f; chmod 600 $d/.f; done
python3 -c 'import socket; s = socket.create_server(("127.0.0.1", 0)); socket.create_connection(s.getsockname())'`;
    expect(await desk.run(sh(script))).toMatchObject({ log: [], result: { exitCode: 0 } });
  });
});

describe.runIf(isUsable)('the outputs', SLOW, () => {
  test('move into the real folder with their modes, and the job names what stays behind', async () => {
    const desk = await makeDesk();
    desk.write('work/done/older');
    const script = `mkdir "$2"; cp "$1" "$2/1"; echo >"$2.sh"; chmod 4755 "$2.sh"; ln -s /etc/hostname "$2.link"
echo >done/stray; echo >scratch; echo >"$1.bak"`;
    const args = { file: desk.write('in/page', 'text'), out: 'done/a' };
    const { result } = await desk.run(sh(script, '{file}', '{out}'), { args });
    expect(filesIn(desk.path('work'))).toEqual(['done', 'done/a', 'done/a.sh', 'done/a/1', 'done/older']);
    expect(readFileSync(desk.path('work/done/a/1'), 'utf8')).toBe('text');
    expect(statSync(desk.path('work/done/a.sh')).mode & 0o7777).toBe(0o755);
    expect(result.warnings).toEqual([
      expect.stringMatching(/^not kept: a\.link \(a link\), stray, beside file: page\.bak, \.\/scratch; /),
    ]);
  });

  test('leave the input alone, although its name begins with out', async () => {
    const desk = await makeDesk();
    desk.write('work/scan.png', 'pixels');
    const { result } = await desk.run(sh('cp "$1" "$2.txt"', '{file}', '{out}'), {
      args: { file: 'scan.png', out: 'scan' },
    });
    expect(result).not.toHaveProperty('warnings');
    const texts = filesIn(desk.path('work')).map((name) => [name, readFileSync(desk.path(`work/${name}`), 'utf8')]);
    expect(Object.fromEntries(texts)).toEqual({ 'scan.png': 'pixels', 'scan.txt': 'pixels' });
  });

  test('may go to working_dir, which stays readable', async () => {
    const desk = await makeDesk();
    desk.write('project/lib/data', 'data');
    desk.write('project/a.txt', 'earlier');
    const options = {
      args: { out: '../project/a' },
      flags: ['--replace', 'true', '--working-dir', desk.path('project')],
    };
    expect(await desk.run(sh('cp lib/data "$1.txt"', '{out}'), options)).toMatchObject({ log: [], result: {} });
    expect(filesIn(desk.path('project'))).toEqual(['a.txt', 'lib', 'lib/data']);
    expect(readFileSync(desk.path('project/a.txt'), 'utf8')).toBe('data');
  });

  test('include what a slow writer finishes after the program has exited', async () => {
    const desk = await makeDesk();
    await desk.print(['bash', '-c', 'echo late > >(sleep 1; cat >"$0")', '{out}'], { args: { out: 'a' } });
    expect(readFileSync(desk.path('work/a'), 'utf8')).toBe('late\n');
  });

  test.each([
    ['renamed', (folder: string) => renameSync(folder, `${folder}-old`)],
    ['removed', (folder: string) => rmSync(folder, { recursive: true })],
  ])('fail the job if their folder is %s while it runs', async (_, change) => {
    const desk = await makeDesk();
    const gate = desk.write('gate');
    const progress = ({ detail }) => {
      if (detail !== 'written' || readFileSync(gate, 'utf8') !== '') return;
      change(desk.path('work/done'));
      desk.write('gate', 'open');
    };
    const script = 'echo >"$2"; echo written >&2; until [ -s "$1" ]; do sleep 0.05; done';
    const options = { args: { file: gate, out: 'done/a' }, job: { progress } };
    const { error } = await desk.run(sh(script, '{file}', '{out}'), options);
    expect(error).toMatchObject({ code: 'output_blocked', message: expect.stringContaining('moved or removed') });
    expect(filesIn(desk.path('work')).filter((name) => name.includes('.partial'))).toEqual([]);
  });

  test('of a failed job are dropped', async () => {
    const desk = await makeDesk();
    const { error } = await desk.run(sh('mkdir "$1"; echo >"$1/half"; chmod 0 "$1"; exit 3', '{out}'), {
      args: { out: 'a' },
    });
    expect(error.details.exitCode).toBe(3);
    expect(filesIn(desk.path('work'))).toEqual([]);
  });
});

describe.runIf(isUsable)('an error', SLOW, () => {
  test.each([
    ['fails', 'echo "bwrap: No permissions to create new namespace" >&2; exit 1', /No permissions.*; .*bwrap/],
    ['runs nothing', 'exit 0', /without a message/],
  ])('says what to do if bubblewrap %s, and the program never runs', async (_, script, message) => {
    const desk = await makeDesk();
    desk.write('odd/bwrap', `#!/bin/sh\n[ "$1" != --help ] || exec /usr/bin/bwrap --help\n${script}\n`, 0o755);
    const env = { REELHOST_SANDBOX_PATH: desk.path('odd') };
    const { error } = await desk.run(['touch', desk.path('ran')], { env });
    expect(error).toMatchObject({
      code: 'sandbox_unavailable',
      retryable: true,
      message: expect.stringMatching(message),
    });
    expect(existsSync(desk.path('ran'))).toBe(false);
  });

  test("is the program's own, also if it sounds like bubblewrap's, and names a signal", async () => {
    const desk = await makeDesk();
    const failed = await desk.run(sh('echo "bwrap: no" >&2; exit 1'));
    expect(failed.error).toMatchObject({
      code: 'command_failed',
      message: 'sh exited with code 1: bwrap: no (it ran in a sandbox)',
    });
    const { error } = await desk.run(sh('kill -SEGV $$'));
    expect(error).toMatchObject({
      message: 'sh was killed by SIGSEGV (it ran in a sandbox)',
      details: { signal: 'SIGSEGV' },
    });
    expect((await desk.run(['no-such-program'])).error.message).toMatch(/^no-such-program cannot start: it or its/);
  });

  test('is the same for a hidden file and a missing one, and only the log has a hint', async () => {
    const desk = await makeDesk();
    const [command, args] = [sh('cat "$(cat "$1")"', '{file}'), { file: desk.write('list', desk.path('model')) }];
    const missing = await desk.run(command, { args });
    desk.write('model');
    const hidden = await desk.run(command, { args });
    expect([hidden.error.message, hidden.error.details]).toEqual([missing.error.message, missing.error.details]);
    expect(hidden.log).toEqual([
      ...missing.log,
      expect.stringContaining(`info: the sandbox hides ${desk.path('model')};`),
    ]);
  });

  test('has no hint for an input that a job from a fleet has brought', async () => {
    const desk = await makeDesk();
    const copy = 'sessions/one/task-1/in';
    const job = {
      cwd: desk.path(copy),
      stepRules: { session_flushed: true },
      terms: { sessionsDir: desk.path('sessions') },
    };
    const [file, model] = [desk.write(`${copy}/main.tex`, 'seen'), desk.write('model')];
    const command = sh(`echo "$(cat "$1") $1 ${model}" >&2; exit 1`, '{file}');
    const { error, log } = await desk.run(command, { args: { file }, flags: ['--inputs', 'assets'], job });
    expect(error.message).toContain(`seen ${file}`);
    expect(log.at(-1)).toContain(`info: the sandbox hides ${model};`);
  });

  test('names a missing read path, a grant that has become the home, a Snap and a Flatpak', async () => {
    const desk = await makeDesk();
    symlinkSync(desk.home, desk.path('link'));
    const problemOf = async (program: string, read: string[] = []) => {
      const { error } = await desk.run([program], { sandbox: { read } });
      return `${error.code}: ${error.message}`;
    };
    expect(await problemOf('true', [desk.path('gone')])).toMatch(
      /^sandbox_unavailable: sandbox\.read: .*gone does not exist/,
    );
    expect(await problemOf('true', [desk.path('link')])).toMatch(/^sandbox_unavailable: .*contains the home/);
    expect(await problemOf(desk.write('browser', '#!/bin/sh\nexec /snap/bin/browser "$@"\n', 0o755))).toMatch(
      /is a Snap/,
    );
    expect(await problemOf(desk.write('flatpak/exports/bin/org.App', '#!/bin/sh\n', 0o755))).toMatch(/is a Flatpak/);
  });

  test.each([
    ['gone', /does not exist/],
    ['../work', /not a regular file/],
    ['/proc/self/environ', /cannot be reached/],
  ])('refuses file=%s', async (file, message) => {
    const { error } = await (await makeDesk()).run(['cat', '{file}'], { args: { file } });
    expect(error).toMatchObject({ code: 'invalid_args', message: expect.stringMatching(message) });
  });
});

test.runIf(isUsable)('a cancel sends SIGTERM to a process whose first thread has ended', SLOW, async () => {
  const script = `import ctypes, os, signal, threading, time
def wait():
    while "State:\\tZ" not in open("/proc/self/status").read(): time.sleep(0.01)
    os.write(2, b"ready\\n")
    signal.sigwait([signal.SIGTERM])
    os.write(2, b"terminated\\n")
    os._exit(0)
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
threading.Thread(target=wait).start()
ctypes.CDLL(None).pthread_exit(0)`;
  const cancel = new AbortController();
  const lines: string[] = [];
  const progress = ({ detail }) => lines.push(detail) && detail === 'ready' && cancel.abort();
  await (await makeDesk()).run(['python3', '-c', script], { job: { signal: cancel.signal, progress } });
  expect(lines).toContain('terminated');
});

describe.runIf(isUsable)('a limit', SLOW, () => {
  const flags = ['--max-memory-gib', '0.125'];
  const hold = (mib: number, sec: number) =>
    `python3 -c 'import time; held = b"x" * (${mib} << 20); time.sleep(${sec})'`;

  test.each([true, false])('for memory holds for all processes together (sandbox: %s)', async (sandbox) => {
    const desk = await makeDesk();
    expect(await desk.run(sh(hold(60, 1)), { sandbox, flags })).toHaveProperty('result');
    const { error } = await desk.run(sh(`for n in 1 2 3; do ${hold(60, 60)} & done; wait`), { sandbox, flags });
    expect(error).toMatchObject({
      code: 'memory_limit',
      message: expect.stringMatching(/0\.125 GiB; .*max_memory_gib/),
    });
  });

  test('for memory holds for a process that has left its parent, its session and its marker', async () => {
    const script = `(REELHOST_CHILD= setsid ${hold(200, 60)} &); sleep 60`;
    expect((await (await makeDesk()).run(sh(script), { flags })).error).toMatchObject({ code: 'memory_limit' });
  });

  test('for memory holds for a process whose first thread has ended', async () => {
    const script = `import ctypes, threading, time
threading.Thread(target=lambda: (time.sleep(0.5), b"x" * (200 << 20), time.sleep(10))).start()
ctypes.CDLL(None).pthread_exit(0)`;
    const { error } = await (await makeDesk()).run(['python3', '-c', script], { flags });
    expect(error).toMatchObject({ code: 'memory_limit' });
  });

  test('for memory counts the files in the home, /tmp and /dev/shm, and bounds each folder', async () => {
    const desk = await makeDesk();
    const fill = 'for d in ~ /tmp /dev/shm; do head -c 50M /dev/zero >$d/f; done; sleep 60';
    expect((await desk.run(sh(fill), { flags })).error).toMatchObject({ code: 'memory_limit' });
    expect(await desk.print(sh('df -m --output=size ~ /tmp /dev/shm | xargs'), { flags })).toBe(
      '1M-blocks 128 128 128\n',
    );
  });

  test.each([true, false])('for processes names its key (sandbox: %s)', async (sandbox) => {
    const command = sh('for n in $(seq 30); do sleep 60 & done; wait');
    const { error } = await (await makeDesk()).run(command, { sandbox, flags: ['--max-processes', '20'] });
    expect(error).toMatchObject({ code: 'process_limit', message: expect.stringContaining('max_processes') });
  });
});
