/**
 * Asks the kernel which user is at the other end of a Unix socket. Any doubtful result is reported as a problem, never
 * as a user id.
 */
import { closeSync, readFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import { callSync } from './libc.js';

export type PeerUser = { readonly uid: number } | { readonly problem: string };

/** The level and option for `getsockopt`: SOL_LOCAL and LOCAL_PEERCRED on macOS, else SOL_SOCKET and SO_PEERCRED. */
const OPTION = process.platform === 'darwin' ? [0, 1] : [1, process.arch === 'ppc64' ? 21 : 17];
const AF_UNIX = 1;
const SOCK_STREAM = 1;
const DEFAULT_OVERFLOW_UID = 65_534;
/** The id that Linux reports for a socket without a peer. */
const NO_UID = 0xffff_ffff;

/** Looks up the user of a socket's peer. It never throws, and neither reads from nor writes to the socket. */
export function lookUpPeer(socket: Socket): PeerUser {
  const { _handle: handle } = socket as { _handle?: { fd: number } | null };
  return peerOf(handle?.fd ?? -1);
}

/** Tests the lookup on this process's own user. Returns the problem, or undefined if the lookup works. */
export function peerLookupProblem(): string | undefined {
  const pair = new Int32Array(2);
  try {
    callSync('socketpair', AF_UNIX, SOCK_STREAM, 0, pair);
  } catch (error) {
    return (error as Error).message;
  }
  const user = peerOf(pair[0] ?? -1);
  for (const descriptor of pair) closeSync(descriptor);
  if ('problem' in user) return user.problem;
  return user.uid === process.geteuid?.() ? undefined : `the kernel reported the wrong user id ${user.uid}`;
}

function peerOf(descriptor: number): PeerUser {
  // Do not start from zeros, because a short answer would then name root.
  const credentials = new Uint32Array(32).fill(NO_UID);
  try {
    callSync('getsockopt', descriptor, ...OPTION, credentials, Uint32Array.of(credentials.byteLength));
  } catch (error) {
    return { problem: (error as Error).message };
  }
  // The user id is the second field of both `ucred` (Linux) and `xucred` (macOS).
  const [, uid = NO_UID] = credentials;
  return uid === NO_UID ? { problem: 'the kernel reported no user id' } : userOf(uid);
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
