/**
 * Asks the kernel which user is at the other end of a Unix socket. Node cannot, so a fixed Perl script gets the socket
 * as descriptor 3. The script neither reads from nor writes to the socket. Any doubtful result is reported as a
 * problem, never as a user id.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import { systemProgram } from './system-folders.js';

export type PeerUser = { readonly uid: number } | { readonly problem: string };

export interface PeerLookup {
  /** Settles by the timeout at the latest, and never rejects. */
  readonly answer: Promise<PeerUser>;
  /** Resolves when the Perl process has ended. After a timeout, that may be later than `answer`. */
  readonly ended: Promise<void>;
}

export const PEER_LOOKUP_TIMEOUT_MS = 3000;

/**
 * The level and option for `getsockopt`. On macOS they are SOL_LOCAL and LOCAL_PEERCRED, for which Perl has no
 * constants. Linux uses Perl's constants, because its numbers depend on the architecture.
 */
const OPTION = process.platform === 'darwin' ? '0, 1' : 'Socket::SOL_SOCKET(), Socket::SO_PEERCRED()';
/** The user id is the second field of both `ucred` (Linux) and `xucred` (macOS). */
const SCRIPT = `require Socket; open S, "+<&=3" or die; print unpack "x4 I", getsockopt(S, ${OPTION}) || die`;
const DEFAULT_OVERFLOW_UID = 65_534;
const MAX_ANSWER_CHARS = 16;

/**
 * Looks up the user of a socket's peer.
 * @param socket must be paused, and stays paused. `'pipe'` makes a socket whose peer is this process, for a self-test.
 * @param perl must come from the system's folders, because a fake Perl could report any peer as the owner
 */
export function lookUpPeer(
  socket: Socket | 'pipe',
  timeoutMs: number = PEER_LOOKUP_TIMEOUT_MS,
  perl: string | undefined = systemProgram('perl'),
): PeerLookup {
  if (perl === undefined) return failed('perl is not in a system folder');
  let child: ChildProcess;
  try {
    child = spawn(perl, ['-e', SCRIPT], { cwd: '/', env: {}, stdio: ['ignore', 'pipe', 'ignore', socket] });
  } catch (error) {
    return failed(`${perl} cannot start: ${(error as Error).message}`);
  } finally {
    if (socket !== 'pipe') restoreNonBlocking(socket);
  }
  const ended = new Promise<void>((resolve) => {
    child.on('exit', () => resolve());
    child.on('close', () => resolve());
  });
  return { answer: answerOf(child, perl, timeoutMs), ended };
}

/** Tests the lookup on this process's own user. Returns the problem, or undefined if the lookup works. */
export async function peerLookupProblem(timeoutMs?: number): Promise<string | undefined> {
  const user = await lookUpPeer('pipe', timeoutMs).answer;
  if ('problem' in user) return user.problem;
  return user.uid === process.geteuid?.() ? undefined : `perl reported the wrong user id ${user.uid}`;
}

function failed(problem: string): PeerLookup {
  return { answer: Promise.resolve({ problem }), ended: Promise.resolve() };
}

/**
 * Makes the socket non-blocking again. libuv may make a descriptor blocking when it passes it to a child, and parent
 * and child share that flag.
 */
function restoreNonBlocking(socket: Socket): void {
  const { _handle: handle } = socket as { _handle?: { setBlocking?(isBlocking: boolean): void } | null };
  handle?.setBlocking?.(false);
}

function answerOf(child: ChildProcess, perl: string, timeoutMs: number): Promise<PeerUser> {
  return new Promise((resolve) => {
    let output = '';
    child.stdout?.on('data', (chunk: Buffer) => {
      output = `${output}${chunk}`.slice(0, MAX_ANSWER_CHARS);
    });
    const giveUp = (): void => {
      resolve({ problem: `${perl} did not answer within ${timeoutMs} ms` });
      child.kill('SIGKILL');
      child.stdout?.destroy();
    };
    // `setImmediate` lets an answer that arrived while the event loop was blocked be read before the lookup times out.
    const timer = setTimeout(() => setImmediate(giveUp), timeoutMs);
    child.on('error', (error) => resolve({ problem: `${perl} cannot start: ${error.message}` }));
    child.on('close', (code, signal) => {
      clearTimeout(timer);
      if (code !== 0) resolve({ problem: `${perl} failed with ${signal ?? `exit code ${code}`}` });
      else if (!/^\d{1,10}$/.test(output)) resolve({ problem: `${perl} printed no user id` });
      else resolve(userOf(Number(output)));
    });
  });
}

/**
 * Returns the uid as the peer's user, or a problem if the uid is ambiguous. Linux reports the same overflow id for all
 * users that a user namespace does not map.
 */
function userOf(uid: number): PeerUser {
  if (process.platform !== 'linux') return { uid };
  const overflowUid = Number(readProc('sys/kernel/overflowuid') ?? DEFAULT_OVERFLOW_UID);
  if (uid !== overflowUid || /^\s*0\s+0\s+4294967295\s*$/.test(readProc('self/uid_map') ?? '')) return { uid };
  return { problem: `user id ${uid} stands for every user outside this user namespace` };
}

function readProc(name: string): string | undefined {
  try {
    return readFileSync(`/proc/${name}`, 'utf8');
  } catch {
    return undefined;
  }
}
