/** The keys of the watch state. They are stored: a change here would encode every watched file again. */
import { createHash } from 'node:crypto';
import type { WatchedFile } from './folder.js';

/** Identifies a watch. `command` is a preset's name, or the user's arguments. */
export function commandKey(folder: string, out: string, command: string | readonly string[]): unknown {
  return [folder, out, command];
}

/** A changed file is another one. On a network folder inode numbers may change by themselves, so they do not count. */
export function identityOf(command: unknown, { name, mark, inode }: WatchedFile, isRemote: boolean): string {
  return digest([command, name, mark, isRemote ? null : inode]);
}

export function jobIdOf(identity: string, attempt: number): string {
  return digest([identity, attempt]);
}

/** 32 hex digits, as job ids are. */
export function digest(value: unknown): string {
  return createHash('sha256').update(JSON.stringify(value)).digest('hex').slice(0, 32);
}
