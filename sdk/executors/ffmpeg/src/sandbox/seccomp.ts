/**
 * The kernel's system call filter (seccomp) for programs in bubblewrap and Landlock. It refuses every socket that
 * could reach a peer, also those that io_uring would make, access to other processes of the user, and changes of modes,
 * owners and attributes, which Landlock does not cover. An ACL is an extended attribute, and setting one changes the mode.
 * It also refuses memory that belongs to no process, because no bound of an op counts it, and the keys of the user.
 *
 * A filter is classic BPF, eight bytes an instruction. It is made here, so no binary has to be shipped. A refused call
 * returns an error. A call of a foreign architecture ends the process, because its numbers mean other things.
 */
import { ARCHITECTURES, type Architecture, type RefusedCall } from './call-numbers.js';
import type { DriverCall, ShownDevices } from './sandbox.js';

const LOAD = 0x20;
const JUMP_IF_EQUAL = 0x15;
const JUMP_IF_AT_LEAST = 0x35;
const AND = 0x54;
const RETURN = 0x06;

/** Places in the kernel's `struct seccomp_data`. */
const NUMBER_AT = 0;
const ARCHITECTURE_AT = 4;
const ARGUMENTS_AT = 16;

/** The same on all architectures below. */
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

const ALLOW = 0x7fff_0000;
const KILL_PROCESS = 0x8000_0000;
const EACCES = 13;
const ENOENT = 2;
const REFUSE = 0x0005_0000 | EACCES;
/** CUDA looks for its optional MPS daemon, and carries on after this answer. */
const NO_SUCH_PEER = 0x0005_0000 | ENOENT;

/** x86-64 has a second set of numbers (x32) from here on; no program we run uses it. */
const X32_FROM = 0x4000_0000;

/** How a filter differs from the default. */
export interface FilterOptions {
  /** Those of a GPU job. Each such job also gets `memfd_create`, without which CUDA is reported not to start. */
  readonly devices?: Pick<ShownDevices, 'calls'> | undefined;
  /** Refuses to truncate a file that is not open for writing. Landlock does that itself only from Linux 6.2. */
  readonly guardsTruncation?: boolean;
}

/** What each need of a driver takes off the list. `socket` and `shmget` are then limited by their arguments. */
const DRIVER_CALLS: Readonly<Record<DriverCall, readonly RefusedCall[]>> = {
  'unix-listener': ['socket', 'bind'],
  'intel-memory': ['shmget', 'shmat'],
};

/**
 * The bytes of the filter for `architecture` (Node's `process.arch`), little-endian as all of these are.
 * Undefined where the calls of the architecture are not known here.
 */
export function socketFilter(architecture: string, options: FilterOptions = {}): Uint8Array | undefined {
  const known = ARCHITECTURES[architecture];
  if (known === undefined) return undefined;
  const program: Instruction[] = [
    [LOAD, 0, 0, ARCHITECTURE_AT],
    [JUMP_IF_EQUAL, 1, 0, known.audit],
    [RETURN, 0, 0, KILL_PROCESS],
    [LOAD, 0, 0, NUMBER_AT],
  ];
  if (architecture === 'x64') program.push([JUMP_IF_AT_LEAST, 0, 1, X32_FROM], [RETURN, 0, 0, REFUSE]);
  const { devices } = options;
  const granted =
    devices === undefined ? [] : ['memfd_create', ...(devices.calls ?? []).flatMap((call) => DRIVER_CALLS[call])];
  const refused = Object.entries(known.numbers).flatMap(([name, number]) => (granted.includes(name) ? [] : [number]));
  // The flags of openat2 lie behind a pointer, which a filter cannot follow.
  if (options.guardsTruncation) refused.push(known.truncate, OPENAT2);
  for (const number of refused) program.push([JUMP_IF_EQUAL, 0, 1, number], [RETURN, 0, 0, REFUSE]);
  program.push([JUMP_IF_EQUAL, 0, 1, known.connect], [RETURN, 0, 0, NO_SUCH_PEER]);
  program.push(...connectedUnixOnly(known.socketpair), ...connectedUnixOnly(known.numbers.socket));
  program.push(...intelSegmentOnly(known.numbers.shmget));
  if (options.guardsTruncation) program.push(...known.opens.flatMap(truncatingOpen));
  program.push([RETURN, 0, 0, ALLOW]);
  return encoded(program);
}

/**
 * Allows only the Unix sockets that need `connect` or `accept` to reach a stranger. A datagram socket, even one of a
 * pair, can send to any address, and neither Landlock nor a read-only mount stops that.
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

/** Under Landlock a segment outlives the job, so its size is bounded. The size has two words, the low one first. */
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

/** Linux honours O_TRUNC in access modes 0 (read) and 3 (neither), for which Landlock asks for no right to write. */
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

/** Operation, how many to skip when true, when false, operand: the kernel's `struct sock_filter`. */
type Instruction = readonly [code: number, ifTrue: number, ifFalse: number, operand: number];

function encoded(program: readonly Instruction[]): Uint8Array {
  const bytes = new DataView(new ArrayBuffer(program.length * 8));
  for (const [index, [code, ifTrue, ifFalse, operand]] of program.entries()) {
    bytes.setUint16(index * 8, code, true);
    bytes.setUint8(index * 8 + 2, ifTrue);
    bytes.setUint8(index * 8 + 3, ifFalse);
    bytes.setUint32(index * 8 + 4, operand >>> 0, true);
  }
  return new Uint8Array(bytes.buffer);
}
