/** Lists the numbers of the system calls that the profiles filter, for each architecture. */

/** The names of the system calls that a filter can refuse. */
export type RefusedCall =
  | 'socket'
  | 'bind'
  | 'accept'
  | 'accept4'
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
  | 'shmat'
  | 'add_key'
  | 'request_key'
  | 'keyctl';

export interface Architecture {
  /** The kernel's AUDIT_ARCH_* value. */
  audit: number;
  numbers: Partial<Record<RefusedCall, number>> & Record<'socket' | 'shmget', number>;
  socketpair: number;
  connect: number;
  truncate: number;
  clone: number;
  unshare: number;
  /** The system calls that open a file: each one's number, and the index of its flags argument. */
  opens: readonly (readonly [number: number, flagsArgument: number])[];
}

/** From 424 on, a call has the same number on every architecture. */
const UNIFIED: Partial<Record<RefusedCall, number>> = {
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

/** The system call numbers that most newer architectures share. */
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
  shmat: 196,
  socket: 198,
  bind: 200,
  accept: 202,
  add_key: 217,
  request_key: 218,
  keyctl: 219,
  rt_tgsigqueueinfo: 240,
  accept4: 242,
  process_vm_readv: 270,
  process_vm_writev: 271,
  memfd_create: 279,
  ...UNIFIED,
};

const GENERIC_CALLS: Omit<Architecture, 'audit'> = {
  numbers: GENERIC,
  socketpair: 199,
  connect: 203,
  truncate: 45,
  clone: 220,
  unshare: 97,
  opens: [[56, 2]],
};

/**
 * The supported architectures, by Node's `process.arch`. Others get no filter, because their system call numbers are
 * not listed here, and they may have a call such as socketcall(2) that multiplexes the socket calls.
 */
export const ARCHITECTURES: Readonly<Record<string, Architecture>> = {
  x64: {
    audit: 0xc000_003e,
    socketpair: 53,
    connect: 42,
    truncate: 76,
    clone: 56,
    unshare: 272,
    opens: [
      [2, 1],
      [257, 2],
    ],
    numbers: {
      shmget: 29,
      shmat: 30,
      socket: 41,
      accept: 43,
      bind: 49,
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
      accept4: 288,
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
