/**
 * Builds the system call filter (seccomp) for ffmpeg in bubblewrap and Landlock. It refuses:
 * - every socket that could reach a peer, including those that io_uring would create;
 * - access to the user's other processes and keyrings;
 * - changes to a file's mode, owner or extended attributes, which Landlock does not cover (an ACL is such an attribute,
 *   and setting one changes the mode);
 * - memory that can exist outside any process, such as a memfd, because an op's memory limit does not count it.
 */

import { BPF, callFilter, type Instruction, refusals } from '@reelhost/session-ops/sandbox/call-filter';
import type { Architecture, RefusedCall } from '@reelhost/session-ops/sandbox/call-numbers';
import type { DriverCall, ShownDevices } from './sandbox.js';

const { ALLOW, AND, ARGUMENTS_AT, ERRNO, JUMP_IF_AT_LEAST, JUMP_IF_EQUAL, LOAD, REFUSE, RETURN } = BPF;

/** These constants are the same on all known architectures. */
const O_ACCMODE = 3;
const O_TRUNC = 0o1000;
const OPENAT2 = 437;
const AF_UNIX = 1;
const SOCK_TYPE_MASK = 0xf;
const SOCK_STREAM = 1;
const SOCK_SEQPACKET = 5;

/** The fixed key of the segment in which Intel's driver counts the load of the video engines. */
const INTEL_KEY = 0x4400_5658;
const MAX_INTEL_SEGMENT_BYTES = 1024 * 1024;

const ENOENT = 2;
/**
 * The filter fails `connect` with ENOENT, because CUDA then assumes that its optional MPS daemon is absent, and carries
 * on.
 */
const NO_SUCH_PEER = ERRNO | ENOENT;

/** How a filter differs from the default. */
export interface FilterOptions {
  /** The devices of a GPU job. If set, the filter also allows `memfd_create`, which CUDA reportedly needs to start. */
  readonly devices?: Pick<ShownDevices, 'calls'> | undefined;
  /** Refuses to truncate a file that is not open for writing. Landlock does that itself only from Linux 6.2. */
  readonly guardsTruncation?: boolean;
}

/**
 * The system calls that the filter allows for each `DriverCall`. It still checks the arguments of `socket` and
 * `shmget`.
 */
const DRIVER_CALLS: Readonly<Record<DriverCall, readonly RefusedCall[]>> = {
  'unix-listener': ['socket', 'bind'],
  'intel-memory': ['shmget', 'shmat'],
};

/**
 * Returns the bytes of the filter for `architecture` (Node's `process.arch`), or undefined if its system call numbers
 * are not known here. The bytes are little-endian, as all known architectures are.
 */
export function socketFilter(architecture: string, options: FilterOptions = {}): Uint8Array | undefined {
  return callFilter(architecture, (known) => rulesOf(known, options));
}

function rulesOf(known: Architecture, options: FilterOptions): Instruction[] {
  const { devices } = options;
  const granted =
    devices === undefined ? [] : ['memfd_create', ...(devices.calls ?? []).flatMap((call) => DRIVER_CALLS[call])];
  const refused = Object.entries(known.numbers).flatMap(([name, number]) => (granted.includes(name) ? [] : [number]));
  // Refuse openat2 entirely, because its flags lie behind a pointer, which a seccomp filter cannot follow.
  if (options.guardsTruncation) refused.push(known.truncate, OPENAT2);
  const program = refusals(refused);
  program.push([JUMP_IF_EQUAL, 0, 1, known.connect], [RETURN, 0, 0, NO_SUCH_PEER]);
  program.push(...connectedUnixOnly(known.socketpair), ...connectedUnixOnly(known.numbers.socket));
  program.push(...intelSegmentOnly(known.numbers.shmget));
  if (options.guardsTruncation) program.push(...known.opens.flatMap(truncatingOpen));
  return program;
}

/**
 * Allows only Unix stream and seqpacket sockets, which cannot reach an unrelated process without `connect` or `accept`.
 * A datagram socket, even one of a pair, can send to any address, and neither Landlock nor a read-only mount stops
 * that.
 */
function connectedUnixOnly(number: number): Instruction[] {
  return [
    [JUMP_IF_EQUAL, 0, 8, number],
    [LOAD, 0, 0, ARGUMENTS_AT],
    [JUMP_IF_EQUAL, 0, 4, AF_UNIX],
    [LOAD, 0, 0, ARGUMENTS_AT + 8],
    [AND, 0, 0, SOCK_TYPE_MASK],
    [JUMP_IF_EQUAL, 2, 0, SOCK_STREAM],
    [JUMP_IF_EQUAL, 1, 0, SOCK_SEQPACKET],
    [RETURN, 0, 0, REFUSE],
    [RETURN, 0, 0, ALLOW],
  ];
}

/**
 * Allows `shmget` only with Intel's key and a small size, because under Landlock a segment outlives the job. The filter
 * reads the 64-bit size as two 32-bit words, of which the low one comes first in memory.
 */
function intelSegmentOnly(shmget: number): Instruction[] {
  return [
    [JUMP_IF_EQUAL, 0, 8, shmget],
    [LOAD, 0, 0, ARGUMENTS_AT],
    [JUMP_IF_EQUAL, 0, 4, INTEL_KEY],
    [LOAD, 0, 0, ARGUMENTS_AT + 12],
    [JUMP_IF_EQUAL, 0, 2, 0],
    [LOAD, 0, 0, ARGUMENTS_AT + 8],
    [JUMP_IF_AT_LEAST, 0, 1, MAX_INTEL_SEGMENT_BYTES],
    [RETURN, 0, 0, REFUSE],
    [RETURN, 0, 0, ALLOW],
  ];
}

/**
 * Refuses O_TRUNC for a file that is opened read-only (access mode 0) or for neither reading nor writing (mode 3).
 * Linux truncates the file even then, although Landlock has required no right to write.
 */
function truncatingOpen([number, flagsArgument]: Architecture['opens'][number]): Instruction[] {
  return [
    [JUMP_IF_EQUAL, 0, 6, number],
    [LOAD, 0, 0, ARGUMENTS_AT + 8 * flagsArgument],
    [AND, 0, 0, O_TRUNC | O_ACCMODE],
    [JUMP_IF_EQUAL, 1, 0, O_TRUNC],
    [JUMP_IF_EQUAL, 0, 1, O_TRUNC | O_ACCMODE],
    [RETURN, 0, 0, REFUSE],
    [RETURN, 0, 0, ALLOW],
  ];
}
