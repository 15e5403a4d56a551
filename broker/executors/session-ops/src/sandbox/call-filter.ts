/**
 * Builds a system call filter (seccomp) from the rules of a profile.
 *
 * A filter is classic BPF, eight bytes an instruction. It is made here, so no binary has to be shipped. A refused call
 * returns an error. A call of a foreign architecture ends the process, because its numbers mean other things.
 */
import { ARCHITECTURES, type Architecture } from './call-numbers.js';

/** The kernel's `struct sock_filter`: an operation, the instructions to skip if true and if false, and an operand. */
export type Instruction = readonly [code: number, ifTrue: number, ifFalse: number, operand: number];

const ERRNO = 0x0005_0000;
const EACCES = 13;

/** The operations and return values of a rule. `ARGUMENTS_AT` is an offset in the kernel's `struct seccomp_data`. */
export const BPF = {
  LOAD: 0x20,
  JUMP_IF_EQUAL: 0x15,
  JUMP_IF_AT_LEAST: 0x35,
  AND: 0x54,
  RETURN: 0x06,
  ARGUMENTS_AT: 16,
  ALLOW: 0x7fff_0000,
  ERRNO,
  REFUSE: ERRNO | EACCES,
} as const;

const { ALLOW, JUMP_IF_AT_LEAST, JUMP_IF_EQUAL, LOAD, REFUSE, RETURN } = BPF;
const NUMBER_AT = 0;
const ARCHITECTURE_AT = 4;
const KILL_PROCESS = 0x8000_0000;
/** On x86-64, the system call numbers of the x32 ABI start here. They are refused, and no program we run uses them. */
const X32_FROM = 0x4000_0000;

/**
 * Returns the bytes of a filter for `architecture` (Node's `process.arch`), or undefined if its system call numbers are
 * unknown. When the instructions from `rules` begin, the accumulator holds the call's number. The call is allowed if
 * none of them returns.
 */
export function callFilter(
  architecture: string,
  rules: (known: Architecture) => readonly Instruction[],
): Uint8Array | undefined {
  const known = ARCHITECTURES[architecture];
  if (known === undefined) return undefined;
  const program: Instruction[] = [
    [LOAD, 0, 0, ARCHITECTURE_AT],
    [JUMP_IF_EQUAL, 1, 0, known.audit],
    [RETURN, 0, 0, KILL_PROCESS],
    [LOAD, 0, 0, NUMBER_AT],
  ];
  if (architecture === 'x64') program.push([JUMP_IF_AT_LEAST, 0, 1, X32_FROM], [RETURN, 0, 0, REFUSE]);
  return encoded([...program, ...rules(known), [RETURN, 0, 0, ALLOW]]);
}

/** Returns the seccomp instructions that make these system calls fail with EACCES, whatever their arguments are. */
export function refusals(numbers: readonly number[]): Instruction[] {
  return numbers.flatMap((number): Instruction[] => [
    [JUMP_IF_EQUAL, 0, 1, number],
    [RETURN, 0, 0, REFUSE],
  ]);
}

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
