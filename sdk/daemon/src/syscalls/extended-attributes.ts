/**
 * Reads and writes extended attributes on Linux. A path's last part is never followed if it is a link. Each function
 * throws what `call` of libc.ts throws.
 */
import type { FileHandle } from 'node:fs/promises';
import { call } from './libc.js';

/** Linux's limit for a value, and for the list of a file's names. */
const MAX_BYTES = 65_536;

/** @returns undefined if the file has no such attribute, or its file system has none at all */
export function readAttribute(file: string | FileHandle, name: string): Promise<Buffer | undefined> {
  return read((buffer) =>
    typeof file === 'string'
      ? call('lgetxattr', file, name, buffer, MAX_BYTES)
      : call('fgetxattr', file.fd, name, buffer, MAX_BYTES),
  );
}

export async function listAttributes(path: string): Promise<string[]> {
  const names = await read((buffer) => call('llistxattr', path, buffer, MAX_BYTES));
  return names?.toString().split('\0').slice(0, -1) ?? [];
}

export async function writeAttribute(file: FileHandle, name: string, value: Buffer): Promise<void> {
  await call('fsetxattr', file.fd, name, value, value.length, 0);
}

export async function removeAttribute(file: FileHandle, name: string): Promise<void> {
  await call('fremovexattr', file.fd, name);
}

async function read(fill: (buffer: Buffer) => Promise<number>): Promise<Buffer | undefined> {
  const buffer = Buffer.allocUnsafe(MAX_BYTES);
  try {
    return buffer.subarray(0, await fill(buffer));
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'ENODATA' || code === 'ENOTSUP') return undefined;
    throw error;
  }
}
