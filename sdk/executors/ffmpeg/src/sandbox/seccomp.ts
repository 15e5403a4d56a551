/**
 * The kernel's system call filter (seccomp) for programs in bubblewrap and Landlock. It refuses sockets of every
 * family, also those that io_uring would make, access to other processes of the user, and changes of modes, owners and
 * attributes, which Landlock does not cover. An ACL is an extended attribute, and setting one changes the mode.
 * It also refuses memory that belongs to no process, because no bound of an op counts it, and the keys of the user.
 *
 * A filter is classic BPF, eight bytes an instruction. It is made here, so no binary has to be shipped. A refused call
 * returns EACCES. A call of a foreign architecture ends the process, because its numbers mean other things.
 */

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

const ALLOW = 0x7fff_0000;
const KILL_PROCESS = 0x8000_0000;
const EACCES = 13;
const REFUSE = 0x0005_0000 | EACCES;

/** x86-64 has a second set of numbers (x32) from here on; no program we run uses it. */
const X32_FROM = 0x4000_0000;

/** What a filter refuses: calls by name. */
export type RefusedCall =
  | 'socket'
  | 'io_uring_setup'
  | 'ptrace'
  | 'process_vm_readv'
  | 'process_vm_writev'
  | 'pidfd_open'
  | 'pidfd_getfd'
  | 'pidfd_send_signal'
  | 'kill'
  | 'tkill'
  | 'tgkill'
  | 'rt_sigqueueinfo'
  | 'rt_tgsigqueueinfo'
  | 'chmod'
  | 'fchmod'
  | 'fchmodat'
  | 'fchmodat2'
  | 'chown'
  | 'lchown'
  | 'fchown'
  | 'fchownat'
  | 'setxattr'
  | 'lsetxattr'
  | 'fsetxattr'
  | 'setxattrat'
  | 'removexattr'
  | 'lremovexattr'
  | 'fremovexattr'
  | 'removexattrat'
  | 'file_setattr'
  | 'memfd_create'
  | 'memfd_secret'
  | 'shmget'
  | 'add_key'
  | 'request_key'
  | 'keyctl';

/** How a filter differs from the default. */
export interface FilterOptions {
  /** Allows `memfd_create`, without which CUDA is reported not to start. */
  readonly gpu?: boolean;
  /** Refuses to truncate a file that is not open for writing. Landlock does that itself only from Linux 6.2. */
  readonly guardsTruncation?: boolean;
}

interface Architecture {
  /** The kernel's AUDIT_ARCH_* value. */
  audit: number;
  numbers: Partial<Record<RefusedCall, number>>;
  truncate: number;
  /** The calls that open a file, with the position of their flags. */
  opens: readonly (readonly [number: number, flagsArgument: number])[];
}

/** From 424 on, a call has the same number on every architecture. */
const UNIFIED: Architecture['numbers'] = {
  pidfd_send_signal: 424,
  io_uring_setup: 425,
  pidfd_open: 434,
  pidfd_getfd: 438,
  memfd_secret: 447,
  fchmodat2: 452,
  setxattrat: 463,
  removexattrat: 466,
  file_setattr: 469,
};

/** The table most newer architectures share. */
const GENERIC: Architecture['numbers'] = {
  setxattr: 5,
  lsetxattr: 6,
  fsetxattr: 7,
  removexattr: 14,
  lremovexattr: 15,
  fremovexattr: 16,
  fchmod: 52,
  fchmodat: 53,
  fchownat: 54,
  fchown: 55,
  ptrace: 117,
  kill: 129,
  tkill: 130,
  tgkill: 131,
  rt_sigqueueinfo: 138,
  shmget: 194,
  socket: 198,
  add_key: 217,
  request_key: 218,
  keyctl: 219,
  rt_tgsigqueueinfo: 240,
  process_vm_readv: 270,
  process_vm_writev: 271,
  memfd_create: 279,
  ...UNIFIED,
};

const GENERIC_CALLS: Omit<Architecture, 'audit'> = { numbers: GENERIC, truncate: 45, opens: [[56, 2]] };

/**
 * By Node's name of the architecture. Others get no filter: their numbers, or a call that multiplexes sockets, would
 * have to be known first.
 */
const ARCHITECTURES: Readonly<Record<string, Architecture>> = {
  x64: {
    audit: 0xc000_003e,
    truncate: 76,
    opens: [
      [2, 1],
      [257, 2],
    ],
    numbers: {
      shmget: 29,
      socket: 41,
      kill: 62,
      chmod: 90,
      fchmod: 91,
      chown: 92,
      fchown: 93,
      lchown: 94,
      ptrace: 101,
      rt_sigqueueinfo: 129,
      setxattr: 188,
      lsetxattr: 189,
      fsetxattr: 190,
      removexattr: 197,
      lremovexattr: 198,
      fremovexattr: 199,
      tkill: 200,
      tgkill: 234,
      add_key: 248,
      request_key: 249,
      keyctl: 250,
      fchownat: 260,
      fchmodat: 268,
      rt_tgsigqueueinfo: 297,
      process_vm_readv: 310,
      process_vm_writev: 311,
      memfd_create: 319,
      ...UNIFIED,
    },
  },
  arm64: { audit: 0xc000_00b7, ...GENERIC_CALLS },
  riscv64: { audit: 0xc000_00f3, ...GENERIC_CALLS },
  loong64: { audit: 0xc000_0102, ...GENERIC_CALLS },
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
  const refused = Object.values(known.numbers).filter(
    (number) => !options.gpu || number !== known.numbers.memfd_create,
  );
  // The flags of openat2 lie behind a pointer, which a filter cannot follow.
  if (options.guardsTruncation) refused.push(known.truncate, OPENAT2);
  for (const number of refused) program.push([JUMP_IF_EQUAL, 0, 1, number], [RETURN, 0, 0, REFUSE]);
  if (options.guardsTruncation) program.push(...known.opens.flatMap(truncatingOpen));
  program.push([RETURN, 0, 0, ALLOW]);
  return encoded(program);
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
