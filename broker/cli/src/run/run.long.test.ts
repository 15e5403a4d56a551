/** `reelhost run` with the real ffmpeg, on a host that it starts itself; and what a gateway cannot reach through it. */
import { spawn, spawnSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { LOCAL_RUN_TASK } from '@reelhost/daemon/encodes/local-run';
import { refusingPort, requires } from '@reelhost/fixtures/harness';
import { BrokerClient, type JobOutcome, type JsonObject } from '@reelhost/sdk';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Answer, isGone, REELHOST } from '../../tests/host.js';
import { endLocalHost } from '../client/host/local-host.js';

const AWKWARD = "12:30 the talk, part 1's [x] 100%.mov";
const SOURCE = ['-f', 'lavfi', '-i', 'testsrc2=size=64x64:rate=10'];

let home: string;
let films: string;
let client: BrokerClient;

const environment = (): NodeJS.ProcessEnv => ({ ...process.env, REELHOST_HOME: join(home, 'h'), NO_COLOR: '1' });
const reelhost = (...args: string[]): Answer => {
  const options = { env: environment(), encoding: 'utf8', cwd: films } as const;
  const { status, stdout, stderr } = spawnSync(process.execPath, [REELHOST, ...args], options);
  return { code: status, out: stdout, err: stderr };
};
const size = (name: string): number => statSync(join(films, name), { throwIfNoEntry: false })?.size ?? -1;
const upPid = (): number => JSON.parse(readFileSync(join(home, 'h/state/up.status.json'), 'utf8')).pid;

beforeAll(async () => {
  home = mkdtempSync(join(tmpdir(), 'rh-run-'));
  films = join(home, 'my films');
  mkdirSync(films);
  expect(reelhost('run', '--', 'ffmpeg', ...SOURCE, '-t', '2', 'in.mov')).toMatchObject({ code: 0 });
  client = await BrokerClient.connect({ socketPath: join(home, 'h/run/tay.sock') });
}, 60_000);
afterAll(async () => {
  await client?.close();
  const pid = upPid();
  process.kill(pid, 'SIGTERM');
  while (!isGone(pid)) await new Promise((resolve) => setTimeout(resolve, 50));
  rmSync(home, { recursive: true, force: true });
});

describe("a local user's ffmpeg command", () => {
  it('reads a file elsewhere with an awkward name, leaves it as it was, and replaces an output only with -y', () => {
    const input = join(home, AWKWARD);
    writeFileSync(input, readFileSync(join(films, 'in.mov')), { mode: 0o400 });
    const before = statSync(input);
    const words = ['-i', input, '-vf', 'scale=32:-2', 'small.mp4'];
    expect(reelhost('run', '--', ...words)).toMatchObject({
      code: 0,
      out: expect.stringMatching(/small\.mp4, .* kB, /),
    });
    expect(statSync(input)).toMatchObject({ mtimeMs: before.mtimeMs, size: before.size, nlink: 1 });
    expect(readdirSync(films).sort()).toEqual(['in.mov', 'small.mp4']);
    const again = reelhost('run', '--', ...words);
    expect(again).toMatchObject({ code: 1, err: expect.stringContaining('exists already; add -y to replace it') });
    const replaced = reelhost('run', '--json', '--', '-y', ...words);
    expect(JSON.parse(replaced.out)).toMatchObject({ state: 'done', outputs: [{ path: join(films, 'small.mp4') }] });
  });

  it('reports a missing input before it starts a host', () => {
    const env = { ...environment(), REELHOST_HOME: join(home, 'never') };
    const words = [REELHOST, 'run', '--', '-i', 'nowhere.mov', 'x.mp4'];
    const { status, stderr } = spawnSync(process.execPath, words, { env, encoding: 'utf8', cwd: films });
    expect([status, stderr]).toEqual([1, `reelhost: there is no file nowhere.mov in ${films}\n`]);
    expect(existsSync(join(home, 'never'))).toBe(false);
  });

  it('names a program that this host lacks, and works as soon as that is available', async () => {
    const env = { ...environment(), REELHOST_HOME: join(home, 'new') };
    const run = (more: NodeJS.ProcessEnv) => {
      const words = [REELHOST, 'run', '--', 'ffmpeg', ...SOURCE, '-t', '1', 'first.mov'];
      return spawnSync(process.execPath, words, { env: { ...env, ...more }, encoding: 'utf8', cwd: films });
    };
    const lacking = run({ REELHOST_FFPROBE: '/nowhere/ffprobe' });
    expect(lacking).toMatchObject({ status: 4, stderr: expect.stringContaining('/nowhere/ffprobe') });
    expect(run({})).toMatchObject({ status: 0 });
    await endLocalHost(join(home, 'new/state'));
  });

  it.each(['*/*.jpg', 'day?/a.jpg'])('names --unchecked for the pattern %s, which spans folders', (pattern) => {
    const { code, err } = reelhost('run', '--', '-pattern_type', 'glob', '-i', pattern, 'x.mp4');
    expect([code, err]).toEqual([1, expect.stringMatching(/only in the last part of a path.*--unchecked/s)]);
  });

  it('has its mistakes explained, without the advice to use --unchecked', async () => {
    const missing = reelhost('run', '--', '-i', 'nowhere.mov', 'x.mp4');
    expect(missing).toMatchObject({ code: 1, err: expect.stringContaining('there is no file nowhere.mov in') });
    const dashed = reelhost('run', '--', '-i', 'in.mov', '-out.mp4');
    expect(dashed).toMatchObject({ code: 1, err: expect.stringContaining('write ./-out.mp4') });
    const itself = reelhost('run', '--', '-y', '-i', 'in.mov', '-t', '1', join(films, 'in.mov'));
    expect(itself).toMatchObject({ code: 1, err: expect.stringContaining('would overwrite a file that ffmpeg reads') });
    const format = reelhost('run', '--', '-format_whitelist', 'wav', '-i', 'in.mov', 'x.mp4');
    expect(format.err).toContain('add mov to your -format_whitelist');
    const protocol = reelhost('run', '--', '-protocol_whitelist', 'pipe', '-i', 'in.mov', 'x.mp4');
    expect(protocol.err).toContain('add file to your -protocol_whitelist');
    expect(missing.err + dashed.err + itself.err + format.err + protocol.err).not.toContain('--unchecked');
    const remote = reelhost('run', '--', '-i', `http://127.0.0.1:${await refusingPort()}/a.mp4`, 'x.mp4');
    expect(remote).toMatchObject({ code: 1, err: expect.stringContaining('--unchecked') });
    const alone = reelhost('run', 'in.mov', 'x.mp4');
    expect(alone).toMatchObject({ code: 2, err: expect.stringContaining('name it with -i, or use a preset') });
  });

  it('waits from the moment that `pause` has returned', async () => {
    expect(reelhost('pause')).toMatchObject({ code: 0, out: expect.stringContaining('No job runs now.') });
    const id = reelhost('run', '--detach', '--', ...SOURCE, '-t', '1', 'later.mov').out.trim();
    expect(JSON.parse(reelhost('jobs', id, '--json').out)).toMatchObject({ state: 'waiting' });
    expect(reelhost('resume').code).toBe(0);
    expect(await client.attach(id).outcome).toMatchObject({ state: 'completed' });
  });

  it('may use an option that the validator refuses, with --unchecked', () => {
    const words = [...SOURCE, '-t', '1', '-vf', `curves=vintage:plot=${join(films, 'stats.log')}`, 'free.mp4'];
    const refused = reelhost('run', '--', ...words);
    expect(refused).toMatchObject({ code: 1, err: expect.stringContaining('reelhost run --unchecked') });
    expect(size('free.mp4')).toBe(-1);
    const allowed = reelhost('run', '--unchecked', '--', ...words);
    expect(allowed).toMatchObject({ code: 0, err: expect.stringContaining('can read and write all your files') });
    expect(size('stats.log')).toBeGreaterThan(0);
  });

  it('goes on without its terminal, begins again when its executor is killed, and leaves nothing when it is cancelled', async () => {
    const id = reelhost('run', '--detach', '--', ...SOURCE, '-t', '100000', 'endless.mp4').out.trim();
    const running = async (interruptions: number): Promise<void> => {
      for (;;) {
        const job = (await client.inspect('job', { id })).data as JsonObject;
        if (job['state'] === 'executing' && job['interruptions'] === interruptions && hidden().length > 0) return;
        await new Promise((resolve) => setTimeout(resolve, 20));
      }
    };
    const hidden = (): string[] => readdirSync(films).filter((name) => name.startsWith('.'));
    const killExecutor = async (): Promise<void> => {
      const runtimes = (await client.inspect('runtimes')).data as JsonObject[];
      const executor = runtimes.find((runtime) => LOCAL_RUN_TASK in (runtime['tasks'] as JsonObject));
      process.kill(Number(executor?.['pid']), 'SIGKILL');
    };
    await running(0);
    await killExecutor();
    await running(1);
    await killExecutor();
    while (((await client.inspect('job', { id })).data as JsonObject)['state'] === 'executing');
    expect(reelhost('cancel', id.slice(0, 8))).toMatchObject({ code: 0 });
    expect(readdirSync(films).filter((name) => /endless|^\./.test(name))).toEqual([]);
  });

  it('passes standard input and output, and shows a measurement', () => {
    const input = Buffer.alloc(1_000_000, 'samples');
    const words = [REELHOST, 'run', '--', ...'-f u8 -i - -af volumedetect -f u8 -'.split(' ')];
    const { status, stdout, stderr } = spawnSync(process.execPath, words, { env: environment(), cwd: films, input });
    expect(String(stderr)).toContain('n_samples: 1000000');
    expect([status, stdout.equals(input)]).toEqual([0, true]);
  });

  it('is cancelled by Ctrl-C', async () => {
    const words = [REELHOST, 'run', '--', ...SOURCE, '-t', '100000', 'stopped.mp4'];
    const child = spawn(process.execPath, words, {
      cwd: films,
      env: environment(),
      stdio: ['ignore', 'ignore', 'pipe'],
    });
    const ended = new Promise((resolve) => child.once('close', resolve));
    child.stderr.once('data', () => child.kill('SIGINT'));
    expect(await ended).toBe(130);
    expect(size('stopped.mp4')).toBe(-1);
  });
});

it.runIf(requires('linux', 'program:script'))('on a terminal one line is drawn again, and fits into 80 columns', () => {
  const command = `"${process.execPath}" "${REELHOST}" run ffmpeg -i in.mov -stream_loop 9 -i in.mov -map 1 terminal.mp4`;
  const { CI: _, ...env } = environment();
  const options = { cwd: films, env: { ...env, TERM: 'xterm' }, encoding: 'utf8' } as const;
  const { stdout, status } = spawnSync('/usr/bin/script', ['-qec', command, '/dev/null'], options);
  const drawn = stdout.split('\r').filter((line) => line.includes('Ctrl-C cancels'));
  expect(status).toBe(0);
  expect(drawn.length).toBeGreaterThan(0);
  for (const line of drawn) expect(line.replace('\u001b[K', '').length).toBeLessThan(80);
  expect(stdout).toContain('terminal.mp4, ');
});

describe('what a gateway and other users of the socket cannot do', () => {
  const task = 'reelbolt.video.compile.v1';
  const order = (): JsonObject => ({
    schema: 'reelhost.run/1',
    argv: ['-i', join(films, 'in.mov'), 'stolen.mp4'],
    cwd: films,
    unchecked: true,
    umask: 0,
  });
  const codeOf = (outcome: JobOutcome): string =>
    outcome.state === 'completed' ? `completed: ${outcome.resultJson}` : outcome.error.type;

  it('a local run whose order this user has not written is refused, whatever its arguments say', async () => {
    const job = await client.enqueue({ task: LOCAL_RUN_TASK, args: order(), timeoutMs: 30_000 });
    expect(codeOf(await job.outcome)).toBe('not_local');
  });

  it('no op of a session names a file outside, reaches the local run, or writes an order', async () => {
    const { dir } = await client.openSession({ sessionId: 's1', task });
    const op = async (name: string, args: JsonObject): Promise<string> => {
      const request = { task, sessionId: 's1', args: { ...order(), op: name, args, session: { id: 's1', dir } } };
      return codeOf(await (await client.enqueue({ ...request, timeoutMs: 30_000 })).outcome);
    };
    expect(await op('ffmpeg', { ...order(), given: { a: films }, names: { cwd: films, given: {} } })).toBe(
      'argv_not_allowed',
    );
    expect(
      await op('ffmpeg', { argv: [...SOURCE, '-t', '1', '-f', 'data', `../../orders/${'a'.repeat(32)}.json`] }),
    ).toBe('argv_not_allowed');
    expect(await op('run', order())).toBe('unsupported_op');
    expect(await op(LOCAL_RUN_TASK, order())).toBe('unsupported_op');
    expect(await op('read', { path: '../../orders' })).toBe('invalid_path');
    // The bridge makes every task key from a job type, so it can never make this one.
    expect(LOCAL_RUN_TASK).not.toMatch(/^reelbolt\./);
    await client.closeSession('s1');
  });
});
