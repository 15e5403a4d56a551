/** `pause --now` with real processes, whose states come from /proc. Each case has its own host. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { constants } from 'node:os';
import { setTimeout as wait } from 'node:timers/promises';
import { writeHostFile } from '@reelhost/daemon/host/host-files';
import { procFile, requires, until } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { ChunkHost, LONG_WAIT } from '../../tests/chunk-host.js';

/** Notes its pid and that of a child in another session, then waits for a file. */
const SCRIPT = `trap 'echo handler ran; exit' TERM
setsid sh -c 'until [ -e "$0.end" ]; do sleep 0.1; done' "$1" &
echo started; echo $$ $! > "$1.new"; mv "$1.new" "$1.pids"; wait`;
const CONFIG = `[[executor]]
name = "ffmpeg"
[[task]]
name = "timed"
command = ["sh", "job.sh", "timed"]
timeout_sec = 8
[[task]]
name = "exempt"
command = ["sh", "job.sh", "exempt"]
ignore_pause = true
`;
const SIGSTOP_BIT = 1n << BigInt(constants.signals.SIGSTOP - 1);
let host: ChunkHost;

/**
 * A zombie counts as gone. A pending SIGSTOP counts as stopped, because a shell whose child was stopped between vfork
 * and exec stays in state D. The signal is read before the state, so a process that stops in between is not missed.
 */
function stateOf(pid: number): string {
  const field = (name: string) => new RegExp(`^${name}:\\t(\\w+)`, 'm').exec(procFile(pid, 'status'))?.[1];
  const isStopPending = (BigInt(`0x${field('ShdPnd') ?? 0}`) & SIGSTOP_BIT) !== 0n;
  const state = field('State') ?? 'Z';
  return state === 'Z' ? 'gone' : state === 'T' || isStopPending ? 'stopped' : 'running';
}

async function start(name: string, line = `submit -- sh job.sh ${name}`) {
  const { out: id } = await host.reelhost(line);
  await until(() => existsSync(host.path(`${name}.pids`)), LONG_WAIT);
  const pids = readFileSync(host.path(`${name}.pids`), 'utf8')
    .trim()
    .split(' ')
    .map(Number);
  const states = () => [...new Set(pids.map(stateOf))].join();
  const becomes = (state: string) => until(() => states() === state, LONG_WAIT);
  return { id, states, becomes, end: () => writeFileSync(host.path(`${name}.end`), '') };
}

const pauseNow = async (more = '') => JSON.parse((await host.reelhost(`pause --now --json${more}`)).out);
const work = async () => JSON.parse((await host.reelhost('status --json')).out).work;
const ids = (jobs) => jobs.map(({ id }) => id).sort();

describe.runIf(requires('linux'))('pause --now', () => {
  beforeEach(() => {
    host = new ChunkHost(CONFIG);
    writeFileSync(host.path('job.sh'), SCRIPT);
  });
  afterEach(async () => {
    await host.reelhost('stop --now --wait');
    await host.close();
  });

  it('suspends all processes and stops the timeout, also across a crash of the broker', async () => {
    const [command, exempt] = [await start('command'), await start('exempt', 'submit exempt')];
    const timed = await start('timed', 'submit timed');
    const timeoutPassed = wait(8_000);
    const answer = await pauseNow();
    expect(ids(answer.suspended)).toEqual(ids([command, timed]));
    expect(answer).toMatchObject({ running: 1, notSuspended: [{ id: exempt.id }], exempt: ['exempt'] });
    expect([command, timed, exempt].map(({ states }) => states())).toEqual(['stopped', 'stopped', 'running']);
    exempt.end();
    const followed = host.reelhost(`follow ${timed.id}`);

    await host.reelhost(`cancel ${command.id}`);
    await command.becomes('gone');
    expect((await host.reelhost(`follow ${command.id}`)).out).toContain('handler ran');
    host.kill('broker');
    await timeoutPassed;
    expect(timed.states()).toBe('stopped');
    timed.end();
    await host.reelhost('resume');
    expect(await followed).toMatchObject({ code: 0, err: expect.stringMatching(/suspended: the host is paused/) });
  });

  it('ends with --for', async () => {
    const job = await start('short');
    expect(ids((await pauseNow()).suspended)).toEqual([job.id]);
    await pauseNow(' --for 1s');
    await job.becomes('running');
  });

  it('ends with a plain pause, which lets the job finish and says what it has replaced', async () => {
    const job = await start('replaced');
    await pauseNow(' --for 1h --note editing');
    await job.becomes('stopped');
    const { out } = await host.reelhost('pause');
    expect(out).toContain('This replaces the pause until');
    expect(out).toContain('Suspended jobs continue');
    expect(await work()).toMatchObject({ code: 'owner', until: null, note: null, holdsRunning: false });
    job.end();
    await job.becomes('gone');
  });

  it('keeps its end and note with --wait, and `pause --wait` lets the jobs finish', async () => {
    const job = await start('twice');
    const first = await pauseNow(' --for 1h --note editing');
    const kept = { code: 'owner', until: first.until, note: 'editing' };
    expect(await pauseNow(' --wait')).toMatchObject({ until: first.until });
    expect(await work()).toMatchObject({ ...kept, holdsRunning: true });
    expect(job.states()).toBe('stopped');
    job.end();
    expect((await host.reelhost('pause --wait')).out).toContain('Suspended jobs continue');
    expect(job.states()).toBe('gone');
    expect(await work()).toMatchObject({ ...kept, holdsRunning: false });
  });

  it('adds up with the [guest] rules, whose jobs only a stop continues', async () => {
    const job = await start('guest');
    const closed = { code: 'in_use', reason: 'somebody uses this computer', until: null };
    const guest = { schema: 'reelhost.guest-status/1', pid: process.pid, rules: { running_work: 'pause' }, closed };
    writeHostFile(host.path('h/state'), 'guestStatus', guest);
    await job.becomes('stopped');
    job.end();
    await pauseNow();
    expect((await host.reelhost('pause')).out).toContain('keep running jobs suspended: somebody uses this computer');
    expect(await work()).toMatchObject({ code: 'owner', holdsRunning: true, heldBy: 'in_use' });
    expect(JSON.parse((await host.reelhost('resume --json')).out).closedBy).toEqual(['guest']);
    expect(job.states()).toBe('stopped');
    await host.reelhost('stop --wait');
    expect((await host.reelhost(`wait ${job.id}`)).code).toBe(0);
  });

  it.runIf(requires('system-ffmpeg'))('suspends a chunked encode, which then loses no frame', async () => {
    host.makeVideo('in.mp4', 3);
    host.keepLedger();
    writeFileSync(host.path('ledger'), '');
    host.holdFrom(1);
    const { out: id } = await host.reelhost('run --detach --chunk 1s -- -i in.mp4 -c:v libx264 out/a.mp4');
    await host.untilStarted(1);
    expect(await pauseNow()).toMatchObject({ suspended: [{ id }], notSuspended: [] });
    expect(host.starts(1).map(stateOf)).toEqual(['stopped']);
    host.holdFrom(50);
    await host.reelhost('resume');
    expect((await host.reelhost(`wait ${id}`)).code).toBe(0);
    expect(host.starts(1)).toHaveLength(1);
    expect(await host.differences('in.mp4', 'out/a.mp4')).toEqual([]);
  });

  it('waits for a cancelled program that runs on, whose output says that it needed SIGKILL', async () => {
    writeFileSync(host.path('deaf.sh'), SCRIPT.replace('echo handler ran; exit', ''));
    const job = await start('deaf', 'submit -- sh deaf.sh deaf');
    await pauseNow();
    const cancelled = host.reelhost(`cancel ${job.id}`);
    await job.becomes('running');
    await pauseNow(' --wait');
    expect(job.states()).toBe('gone');
    await cancelled;
    expect((await host.reelhost(`follow ${job.id}`)).err).toContain(
      'killed sh with SIGKILL: it was still running 30 s',
    );
  });

  it('continues a program that stops itself when it wakes, as script(1) does', async () => {
    writeFileSync(host.path('mirror.sh'), `trap 'trap - CONT; sleep 0.2; kill -STOP $$' CONT\n${SCRIPT}; wait`);
    const job = await start('mirror', 'submit -- sh mirror.sh mirror');
    await pauseNow();
    await host.reelhost('resume');
    job.end();
    expect((await host.reelhost(`wait ${job.id} --timeout 60s`)).code).toBe(0);
  });

  it('leaves nothing behind when the executor crashes', async () => {
    const job = await start('orphan');
    await pauseNow();
    expect(job.states()).toBe('stopped');
    host.kill('commands');
    await job.becomes('gone');
  });

  it('suspends nothing on a host that is stopping', async () => {
    const job = await start('stopping');
    await host.reelhost('stop');
    expect((await host.reelhost('pause --now')).out).toContain('The host is stopping, so it suspends nothing');
    expect(job.states()).toBe('running');
    expect((await host.reelhost('resume')).out).toBe('resumed, but the host is stopping');
    job.end();
    await host.reelhost('stop --wait');
    expect((await host.reelhost(`wait ${job.id}`)).code).toBe(0);
  });

  it('does not keep a stop waiting: the job finishes, and the host stays paused', async () => {
    const job = await start('last');
    await pauseNow();
    job.end();
    expect((await host.reelhost('stop --wait')).out).toContain('suspended jobs continue');
    expect((await host.reelhost(`wait ${job.id}`)).code).toBe(0);
    expect(await work()).toMatchObject({ code: 'owner' });
  });
});
