/** What a handler can do, shown without a broker: this is how an author tests it too. */
import { spawn, spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from 'vitest';
import { raw, type TaskContext, TaskError, type TaskHandler, task } from './index.js';
import { sessionTask } from './session-task.js';
import { runTask } from './testing.js';

const folders: string[] = [];
afterEach(() => {
  for (const folder of folders.splice(0)) rmSync(folder, { recursive: true });
});

function folder(): string {
  const made = mkdtempSync(join(tmpdir(), 'reelhost-task-'));
  folders.push(made);
  return made;
}

/** A program in JavaScript, as an argv. */
const node = (code: string): string[] => [process.execPath, '-e', code];

describe('a test of a handler', () => {
  it('gets its result and all its progress [sdk:test]', async () => {
    const double: TaskHandler = ({ n }, { progress }) => {
      for (const percent of [0, 50, 100]) progress({ stage: 'doubling', percent });
      return { doubled: Number(n) * 2 };
    };
    const outcome = await runTask(double, { n: 21 });
    expect(outcome).toMatchObject({ state: 'completed', result: { doubled: 42 }, resultJson: '{"doubled":42}' });
    expect(outcome.progress.map(({ percent }) => percent)).toEqual([0, 50, 100]);
  });

  it('gets a declared failure as the outcome, and a bug as the exception', async () => {
    const failure = new TaskError('no_audio', 'there is no sound', { retryable: true, details: { streams: 1 } });
    const error = { type: 'no_audio', message: 'there is no sound', retryable: true, details: { streams: 1 } };
    expect(await runTask(() => Promise.reject(failure))).toMatchObject({ state: 'discarded', error });
    const bug = new RangeError('a bug');
    await expect(runTask(() => Promise.reject(bug))).rejects.toBe(bug);
  });

  it.each([
    ['cancel', 'cancelled', 'cancelled'],
    ['session_closed', 'cancelled', 'cancelled'],
    ['stopping', 'cancelled', 'interrupted'],
    ['timeout', 'discarded', 'timeout'],
  ] as const)('stops it with the reason %s', async (reason, state, type) => {
    const seen: unknown[] = [];
    const handler = async (_args: unknown, context: TaskContext): Promise<never> => {
      await new Promise((resolve) => context.signal.addEventListener('abort', resolve));
      seen.push(context.reason);
      throw context.signal.reason;
    };
    expect(await runTask(handler, {}, { cancel: AbortSignal.timeout(1), reason })).toMatchObject({
      state,
      error: { type },
    });
    expect(seen).toEqual([reason]);
  });

  it('stops it right after its start if the signal has already fired', async () => {
    const handler = async (_args, { signal }) => {
      await new Promise((resolve) => signal.addEventListener('abort', resolve));
      throw signal.reason;
    };
    const job = { cancel: AbortSignal.abort(), timeoutMs: 1_000 };
    expect(await runTask(handler, {}, job)).toMatchObject({ state: 'cancelled' });
  });
});

describe('typed arguments', () => {
  const half = task({
    parse({ n }) {
      if (typeof n === 'number') return n;
      // zod and other libraries throw an error with such a list.
      throw Object.assign(new Error('[…]'), { issues: [{ path: ['size', 0], message: 'expected a number' }] });
    },
    run: (n) => n / 2,
  });

  it('reach the handler as the parser returns them', async () => {
    expect(await runTask(half, { n: 10 })).toMatchObject({ result: 5 });
  });

  it('fail the job as invalid_args with the wrong field [sdk:args]', async () => {
    const error = { type: 'invalid_args', message: 'args.size.0: expected a number' };
    expect(await runTask(half, { n: 'ten' })).toMatchObject({ state: 'discarded', error });
  });

  it('reach the handler as they are without a parser', async () => {
    expect(await runTask(task({ run: ({ n }) => n }), { n: 10 })).toMatchObject({ result: 10 });
  });

  it('may be checked by any function', async () => {
    const strict = task({
      parse(args) {
        if (typeof args['n'] !== 'number') throw new Error('n must be a number');
        return args['n'];
      },
      run: (n) => n,
    });
    expect(await runTask(strict)).toMatchObject({ error: { type: 'invalid_args', message: 'n must be a number' } });
  });

  it('arrive exactly in rawArgs [sdk:numbers]', async () => {
    const echo: TaskHandler = (_args, { rawArgs }) => raw(rawArgs);
    const text = '{"z":1180591620717411303424,"a":1.0}';
    expect(await runTask(echo, raw(text))).toMatchObject({ resultJson: text });
  });
});

describe('a program of a job', () => {
  const running = (argv: string[], options = {}): TaskHandler => {
    return async (_args, { run }) => {
      const { exitCode, stdout, stderr } = await run(argv, options);
      return { exitCode, stdout: stdout.toString(), stderr };
    };
  };

  it('returns what it printed, and reads its input', async () => {
    const upper = node('process.stdin.on("data", (d) => console.log(String(d).toUpperCase())); console.error("hm")');
    const result = { exitCode: 0, stdout: 'ABC\n', stderr: 'hm\n' };
    expect(await runTask(running(upper, { input: 'abc' }))).toMatchObject({ result });
  });

  it.each([
    [
      'a bad exit code',
      node('console.error("first\\nno such codec"); process.exit(3)'),
      'ended with code 3: no such codec',
    ],
    ['a signal', node('process.kill(process.pid, "SIGKILL")'), 'was ended by SIGKILL: it printed nothing'],
    [
      'too much output',
      node('process.stdout.write("x".repeat(2000)); setInterval(() => {}, 9)'),
      'wrote more than 1000',
    ],
    ['a program that does not exist', ['/no/such/program'], 'cannot be started: ENOENT'],
  ])('fails the job after %s', async (_name, argv, message) => {
    const error = { type: 'command_failed', message: expect.stringContaining(message) };
    expect(await runTask(running(argv, { maxOutputBytes: 1000 }))).toMatchObject({ state: 'discarded', error });
  });

  it('blames the host only for a program that cannot start', async () => {
    const session = { workspace: folder() };
    const outcomes = [
      await runTask(running(['/no/such/program']), {}, session),
      await runTask(running(['/no/such/program'])),
      await runTask(running(['false']), {}, session),
      await runTask(running(['true'], { cwd: '/no/such/folder' }), {}, session),
    ];
    expect(outcomes.map(({ error }) => error.details?.notStarted === true)).toEqual([true, true, false, false]);
    expect(outcomes.filter(({ error }) => error.retryable)).toEqual([]);
  });

  it('returns a bad exit code when asked', async () => {
    expect(await runTask(running(node('process.exit(3)'), { check: false }))).toMatchObject({
      result: { exitCode: 3 },
    });
  });

  it('ends with the job, and so does the program that it has started [sdk:program]', async () => {
    const dir = folder();
    const child = 'setInterval(() => {}, 1000)';
    const parent = `const { spawn } = require("node:child_process");
      const { pid } = spawn(process.execPath, ["-e", ${JSON.stringify(child)}]);
      require("node:fs").writeFileSync("pids", [process.pid, pid].join(" "));
      setInterval(() => {}, 1000)`;
    const cancel = new AbortController();
    const handler: TaskHandler = async (_args, { run, signal }) => {
      const ended = run(node(parent), { cwd: dir });
      while (!existsSync(join(dir, 'pids')) || readFileSync(join(dir, 'pids'), 'utf8') === '') {
        signal.throwIfAborted();
        await new Promise((resolve) => setTimeout(resolve, 10));
      }
      cancel.abort();
      await ended;
      return null;
    };
    const outcome = await runTask(handler, {}, { cancel: cancel.signal });
    expect(outcome).toMatchObject({ state: 'cancelled' });
    for (const pid of readFileSync(join(dir, 'pids'), 'utf8').split(' ')) {
      await expect.poll(() => isAlive(Number(pid))).toBe(false);
    }
  });
});

it('a program ends when its executor is killed', async () => {
  const dir = folder();
  // Its input ends once run() has finished starting it.
  const sleeper = `process.stdin.resume().on('end', () => require('node:fs').writeFileSync('pid', String(process.pid)));
    setInterval(() => {}, 1000)`;
  const executor = `import { runTask } from '@reelhost/sdk/testing';
    await runTask((_args, { run }) => run(${JSON.stringify(node(sleeper))}, { cwd: ${JSON.stringify(dir)}, input: '' }));`;
  const child = spawn(process.execPath, ['--input-type=module', '-e', executor], { stdio: 'inherit' });
  const pid = (): string => (existsSync(join(dir, 'pid')) ? readFileSync(join(dir, 'pid'), 'utf8') : '');
  await expect.poll(pid, { timeout: 20_000 }).not.toBe('');
  child.kill('SIGKILL');
  await expect.poll(() => isAlive(Number(pid())), { timeout: 20_000 }).toBe(false);
});

/** A process that has ended may remain a zombie for a while. */
function isAlive(pid: number): boolean {
  if (process.platform === 'linux') {
    // Slim images have no ps.
    try {
      return !readFileSync(`/proc/${pid}/stat`, 'utf8').includes(') Z ');
    } catch {
      return false;
    }
  }
  const state = spawnSync('ps', ['-o', 'stat=', '-p', String(pid)]).stdout.toString();
  return !/^\s*(Z|$)/.test(state);
}

describe('the workspace of a job', () => {
  const write: TaskHandler = async ({ path }, { workspace }) => {
    const file = await workspace.openNew(path);
    await file.close();
    return { path: workspace.normalize(path) };
  };

  it('is the directory of its session, and no path leads out [sdk:workspace]', async () => {
    const dir = folder();
    expect(await runTask(write, { path: './a/b.txt' }, { workspace: dir })).toMatchObject({
      result: { path: 'a/b.txt' },
    });
    expect(existsSync(join(dir, 'a/b.txt'))).toBe(true);
    const error = { type: 'invalid_path', message: expect.not.stringContaining(dir) };
    expect(await runTask(write, { path: '../b.txt' }, { workspace: dir })).toMatchObject({ error });
  });

  it('is missing for a job without a session', async () => {
    expect(await runTask(write, { path: 'a' })).toMatchObject({ error: { type: 'invalid_args' } });
  });
});

describe('an op of a media session', () => {
  const definition = sessionTask({
    waveform: { handler: (args) => ({ got: args }), idempotent: true },
    mute: () => ({}),
  });
  const order = (op: string, args?: unknown) => ({ op, args: args as never, session: { dir: '/s/1' } });

  it('is declared by its name', () => {
    expect(definition).toMatchObject({ ops: ['waveform', 'mute'], idempotentOps: ['waveform'] });
  });

  it('gets its own arguments; another op is unsupported_op', async () => {
    expect(await runTask(definition, order('waveform', { path: 'a' }))).toMatchObject({
      result: { got: { path: 'a' } },
    });
    expect(await runTask(definition, order('toString', {}))).toMatchObject({ error: { type: 'unsupported_op' } });
    expect(await runTask(definition, order('mute', [1]))).toMatchObject({ error: { type: 'invalid_args' } });
    expect(await runTask(definition, {})).toMatchObject({ error: { type: 'invalid_args' } });
  });
});

it('a program gets an environment with the type of process.env, without its undefined variables', async () => {
  const env: NodeJS.ProcessEnv = { PATH: process.env.PATH, SET: 'a', UNSET: undefined };
  const handler: TaskHandler = async (_, { run }) =>
    String((await run(['sh', '-c', 'env | grep SET='], { env })).stdout);
  expect(await runTask(handler, {})).toMatchObject({ result: 'SET=a\n' });
});
