/**
 * Builds the image of the trial container, which tests the container engine. Its only program exits with 0, and
 * building it needs no registry, compiler or C library.
 */
import { createHash } from 'node:crypto';
import { buffer } from 'node:stream/consumers';
import tar from 'tar-stream';
import type { Load } from './load.js';

export const TRIAL_PROGRAM = '/trial';

/** ELF's number of each architecture that Bencher knows, and the machine code of `exit(0)`. */
const MACHINES: Readonly<Record<string, { readonly id: number; readonly code: string }>> = {
  // xor edi, edi; mov eax, 60; syscall
  amd64: { id: 62, code: '31ff' + 'b83c000000' + '0f05' },
  // mov x0, 0; mov x8, 93; svc 0
  arm64: { id: 183, code: '000080d2' + 'a80b80d2' + '010000d4' },
};
const BASE_ADDRESS = 0x40_0000;
const FILE_HEADER_BYTES = 64;
const SEGMENT_HEADER_BYTES = 56;

/**
 * Builds the image, or returns undefined for an unknown architecture. `id` makes its layer unique, so that a concurrent
 * trial does not remove this layer along with its own image.
 */
export async function trialImage(
  architecture: string,
  id: string,
): Promise<Pick<Load, 'image' | 'repository'> | undefined> {
  const program = trialProgram(architecture);
  if (program === undefined) return undefined;
  const files = tar.pack();
  files.entry({ name: TRIAL_PROGRAM.slice(1), mode: 0o755 }, program);
  files.entry({ name: id }, '');
  files.finalize();
  const layer = await buffer(files);
  const digest = `sha256:${createHash('sha256').update(layer).digest('hex')}`;
  return {
    image: {
      config: { os: 'linux', architecture, config: {}, rootfs: { type: 'layers', diff_ids: [digest] } },
      layers: [{ digest, size: layer.length }],
    },
    repository: {
      async *fetch() {
        yield layer;
      },
    },
  };
}

/** A static ELF64 executable with one segment, which is the whole file. The fields have the names of elf(5). */
export function trialProgram(architecture: string): Buffer | undefined {
  const machine = MACHINES[architecture];
  if (machine === undefined) return undefined;
  const codeAt = FILE_HEADER_BYTES + SEGMENT_HEADER_BYTES;
  const file = Buffer.concat([Buffer.alloc(codeAt), Buffer.from(machine.code, 'hex')]);
  file.write('\x7fELF\x02\x01\x01', 'latin1'); // e_ident: 64 bits, little-endian, version 1
  file.writeUInt16LE(2, 16); // e_type: ET_EXEC
  file.writeUInt16LE(machine.id, 18); // e_machine
  file.writeUInt32LE(1, 20); // e_version
  file.writeUInt32LE(BASE_ADDRESS + codeAt, 24); // e_entry
  file.writeUInt32LE(FILE_HEADER_BYTES, 32); // e_phoff
  file.writeUInt16LE(FILE_HEADER_BYTES, 52); // e_ehsize
  file.writeUInt16LE(SEGMENT_HEADER_BYTES, 54); // e_phentsize
  file.writeUInt16LE(1, 56); // e_phnum
  const segment = file.subarray(FILE_HEADER_BYTES);
  segment.writeUInt32LE(1, 0); // p_type: PT_LOAD
  segment.writeUInt32LE(5, 4); // p_flags: PF_R | PF_X
  segment.writeUInt32LE(BASE_ADDRESS, 16); // p_vaddr
  segment.writeUInt32LE(file.length, 32); // p_filesz
  segment.writeUInt32LE(file.length, 40); // p_memsz
  segment.writeUInt32LE(0x1_0000, 48); // p_align
  return file;
}
