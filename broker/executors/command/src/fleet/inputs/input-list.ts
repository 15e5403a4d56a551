/**
 * Defines and validates the list of a job's inputs, which the sending and the offering host share. File names are sent
 * only in this list. The bytes are sent in packs, each of which holds some files back to back. See "Offered tasks" in
 * docs/reference/remote-protocol.md.
 */
import type { InputLimits } from '@reelhost/daemon/tasks/offered-args';
import { TaskError } from '@reelhost/sdk';
import { z } from 'zod';
import { excessOf, parentOf, pathProblem } from '../../files/input-limits.js';

export const LIST_NAME = 'input-list';
export const MAX_LIST_BYTES = 32 * 1024 ** 2;
export const MAX_PACKS = 128;
/** The latest modification time in a list: the end of the year 9999. */
export const MAX_MTIME_MS = 253_402_300_799_000;

/**
 * How many JSON values an input list may contain: seven for each file, one more for its path in an argument, and some
 * spare values for the arguments' names.
 */
const VALUES = { perEntry: 8, spare: 1_000 };

const Count = z.int().min(0);
const ListedFile = z.strictObject({
  path: z.string(),
  bytes: Count,
  /** An empty file is in no pack, so its `pack` and `offset` are 0. */
  pack: Count,
  offset: Count,
  mtimeMs: Count.max(MAX_MTIME_MS),
  executable: z.boolean(),
});
const InputList = z.strictObject({
  args: z.record(z.string(), z.union([z.string(), z.array(z.string())])),
  /** The folders, each listed after its parent. */
  folders: z.array(z.string()),
  files: z.array(ListedFile),
});

export type ListedFile = z.infer<typeof ListedFile>;
export type InputList = z.infer<typeof InputList>;

/** What the offering host accepts. */
export interface ListRules extends InputLimits {
  readonly task: string;
  /** The argument names in the task's `inputs`. */
  readonly names: readonly string[];
  readonly packBytes: readonly number[];
}

export function packName(index: number): string {
  return `input-pack-${index}`;
}

/**
 * Parses and validates a sender's list, so that its entries can safely be created in an empty folder.
 * @throws TaskError
 */
export function readList(text: string, rules: ListRules): InputList {
  // Check the size before parsing, because a parsed value takes many times the memory of its text.
  const minimumEntries = Math.ceil((valuesIn(text) - VALUES.spare) / VALUES.perEntry);
  requireWithin(minimumEntries, 0, rules);
  const list = parseList(text);
  const { args, folders, files } = list;
  const bytes = files.reduce((sum, file) => sum + file.bytes, 0);
  requireWithin(Math.max(folders.length + files.length, Object.values(args).flat().length), bytes, rules);
  const isFolder = new Map([['', true]]);
  const add = (path: string, asFolder: boolean): void => {
    const problem = pathProblem(path);
    if (problem !== undefined) throw refusal(`the input ${shown(path)} ${problem}`);
    if (isFolder.has(path) || isFolder.get(parentOf(path)) !== true)
      throw refusal(`the input ${shown(path)} is listed twice, or without its folder`);
    isFolder.set(path, asFolder);
  };
  for (const path of folders) add(path, true);
  for (const file of files) {
    add(file.path, false);
    if (file.bytes > 0 && file.offset + file.bytes > (rules.packBytes[file.pack] ?? 0))
      throw refusal(`the content of the input ${shown(file.path)} has not arrived`);
  }
  for (const [name, value] of Object.entries(args)) {
    const paths = [value].flat();
    const unlisted = paths.find((path) => path === '' || !isFolder.has(path));
    if (unlisted !== undefined) throw refusal(`the input ${shown(unlisted)} has not arrived`);
    const isOneFile = name === 'file' && typeof value === 'string' && isFolder.get(value) === false;
    if (!isOneFile && !rules.names.includes(name)) {
      const what = name === 'file' ? 'only one regular file as file' : `no input ${shown(name)}`;
      throw refusal(`${rules.task} takes ${what}; the host's owner can add ${shown(name)} to inputs`);
    }
  }
  return list;
}

function requireWithin(entries: number, bytes: number, limits: InputLimits): void {
  const excess = excessOf(entries, bytes, limits);
  if (excess !== undefined) throw refusal(`${excess} on this host`);
}

/** Estimates the number of values in a JSON text, by counting the commas and opening brackets outside of strings. */
function valuesIn(json: string): number {
  let count = 0;
  let isInString = false;
  for (let at = 0; at < json.length; at += 1) {
    const char = json[at];
    if (char === '"') isInString = !isInString;
    else if (char === '\\') at += 1;
    else if (!isInString && (char === ',' || char === '[' || char === '{')) count += 1;
  }
  return count;
}

function parseList(text: string): InputList {
  try {
    const { files, ...names } = InputList.extend({ files: z.array(z.unknown()) }).parse(JSON.parse(text));
    // Parse the files one at a time, because zod would collect an error for each field of each bad file.
    return { ...names, files: files.map((file) => ListedFile.parse(file)) };
  } catch {
    throw refusal('the list of inputs cannot be read; the sender may need the same release of reelhost as this host');
  }
}

function shown(text: string): string {
  return JSON.stringify(text.slice(0, 200));
}

function refusal(message: string): TaskError {
  return new TaskError('invalid_args', message);
}
