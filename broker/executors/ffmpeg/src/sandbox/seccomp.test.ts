import { describe, expect, it } from 'vitest';
import { socketFilter } from './seccomp.js';

/** What the kernel would answer: the operations the filter uses, by the rules of classic BPF. `words` are the halves of the arguments. */
function verdict(filter: Uint8Array, data: { number: number; architecture: number; words?: number[] }): number {
  const view = new DataView(filter.buffer);
  let accumulator = 0;
  for (let at = 0; at < filter.length / 8; at++) {
    const operand = view.getUint32(at * 8 + 4, true);
    switch (view.getUint16(at * 8, true)) {
      case 0x20:
        accumulator = [data.number, data.architecture, 0, 0, ...(data.words ?? [])][operand / 4] ?? 0;
        break;
      case 0x15:
        at += view.getUint8(at * 8 + (accumulator === operand ? 2 : 3));
        break;
      case 0x35:
        at += view.getUint8(at * 8 + (accumulator >= operand ? 2 : 3));
        break;
      case 0x54:
        accumulator &= operand;
        break;
      case 0x06:
        return operand;
    }
  }
  throw new Error('the filter ends without an answer');
}

const X64 = 0xc000_003e;
const ALLOW = 0x7fff_0000;
const REFUSE_EACCES = 0x0005_000d;
const REFUSE_ENOENT = 0x0005_0002;
const CONNECT = 42;
const KILL = 0x8000_0000;

/** Numbers from the kernel's tables for x86-64. */
const refused = [
  29, 30, 41, 42, 43, 49, 53, 62, 90, 91, 92, 93, 94, 101, 129, 188, 189, 190, 197, 198, 199, 200, 234, 248, 249, 250,
  260, 268, 288, 297, 310, 311, 319, 424, 425, 434, 438, 447, 452, 463, 466, 469,
];

describe('the system call filter', () => {
  const filter = socketFilter('x64') as Uint8Array;

  it('refuses exactly the calls that make sockets or uncounted memory, reach other processes or keys, or change rights', () => {
    const found = Array.from({ length: 1_024 }, (_, number) => number).filter(
      (number) => verdict(filter, { number, architecture: X64 }) !== ALLOW,
    );
    expect(found).toEqual(refused);
    for (const number of refused)
      expect(verdict(filter, { number, architecture: X64 })).toBe(number === CONNECT ? REFUSE_ENOENT : REFUSE_EACCES);
  });

  it("lets Intel's driver make a small segment with its own key, and no other", () => {
    const key = ('D'.charCodeAt(0) << 24) | ('V'.charCodeAt(0) << 8) | 'X'.charCodeAt(0);
    const intel = socketFilter('x64', { devices: { calls: ['intel-memory'] } }) as Uint8Array;
    const shmget = (by: Uint8Array, ...words: number[]) => verdict(by, { number: 29, architecture: X64, words });
    expect(shmget(intel, key, 0, 64, 0)).toBe(ALLOW);
    expect(shmget(intel, key, 0, 2 ** 20, 0)).toBe(REFUSE_EACCES);
    expect(shmget(intel, key, 0, 64, 1)).toBe(REFUSE_EACCES);
    expect(shmget(intel, 0, 0, 64, 0)).toBe(REFUSE_EACCES);
    expect(shmget(socketFilter('x64', { devices: {} }) as Uint8Array, key, 0, 64, 0)).toBe(REFUSE_EACCES);
  });

  it('refuses the numbers of the x32 ABI, and kills programs of another architecture', () => {
    for (const number of [0x4000_0000, 0x4000_0029, 0xffff_ffff])
      expect(verdict(filter, { number, architecture: X64 })).toBe(REFUSE_EACCES);
    expect(verdict(filter, { number: 359, architecture: 0x4000_0003 })).toBe(KILL);
  });

  it('knows the other 64-bit architectures by their shared table, and no more', () => {
    for (const [name, architecture] of [
      ['arm64', 0xc000_00b7],
      ['riscv64', 0xc000_00f3],
      ['loong64', 0xc000_0102],
    ] as const) {
      const other = socketFilter(name) as Uint8Array;
      for (const number of [5, 6, 7, 14, 15, 16, 194, 196, 198, 199, 200, 202, 242, 425, 463, 466, 469])
        expect(verdict(other, { number, architecture })).toBe(REFUSE_EACCES);
      expect(verdict(other, { number: 203, architecture })).toBe(REFUSE_ENOENT);
      for (const number of [8, 13, 64, 464]) expect(verdict(other, { number, architecture })).toBe(ALLOW);
      expect(verdict(other, { number: 198, architecture: X64 })).toBe(KILL);
    }
    for (const name of ['arm', 'ia32', 'ppc64', 's390x', 'mips']) expect(socketFilter(name)).toBeUndefined();
  });
});
