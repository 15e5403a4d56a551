/** Builds the names by which lists can distinguish the jobs of a batch. */
import { basename } from 'node:path';
import { MAX_JOB_NAME_BYTES, memberTexts } from '@reelhost/protocol/internal';
import type { RawJson } from '@reelhost/sdk';
import { fieldsOf, textOf } from '../core/json-fields.js';
import { LINE_PLACEHOLDER } from './command-list.js';
import type { Input } from './order-writer.js';

/** Puts a line of `--batch` into `--name`. Returns undefined if that has no `{}`. */
export function filledName(name: string | undefined, lineText: string): string | undefined {
  return name?.includes(LINE_PLACEHOLDER) ? name.split(LINE_PLACEHOLDER).join(lineText) : undefined;
}

/**
 * Names the jobs of `--jsonl` with the numbers that differ between the lines, as in `train lr=0.01 bs=64`. All other
 * values stay out, because they may be secrets. A line without such a number gets no name.
 */
export function withNumberNames(task: string, inputs: readonly Input[]): Input[] {
  const lines = inputs.map(({ args }) => numbersOf(args));
  const shared = new Set(lines[0]);
  for (const numbers of lines) {
    const own = new Set(numbers);
    for (const number of shared) if (!own.has(number)) shared.delete(number);
  }
  return inputs.map((input, at) => {
    const differing = lines[at]?.filter((number) => !shared.has(number)) ?? [];
    return differing.length === 0 ? input : { ...input, name: joinedWhole([task, ...differing]) };
  });
}

/** Leaves out the words that do not fit into a name, because a cut would turn `lr=2.5e-05` into another number. */
function joinedWhole(words: readonly string[]): string {
  const text = words.join(' ');
  if (Buffer.byteLength(text) <= MAX_JOB_NAME_BYTES) return text;
  let name = '';
  for (const word of words) {
    if (Buffer.byteLength(`${name}${word} …`) > MAX_JOB_NAME_BYTES) break;
    name += `${word} `;
  }
  return `${name}…`;
}

/** Lists the numeric arguments as `key=number`, with the digits that the user has written. */
function numbersOf(args: RawJson): string[] {
  const fields = fieldsOf(args.value());
  const keys = Object.keys(fields).filter((key) => typeof fields[key] === 'number');
  const texts = memberTexts(args.text, keys);
  return keys.map((key, at) => `${key}=${texts[at] ?? fields[key]}`);
}

/** Returns a default name if the job runs on a fleet (`isSent`) or comes from a line of `--batch`, else undefined. */
export function defaultJobName(task: string, { args, lineText }: Input, isSent: boolean): string | undefined {
  const name = isSent ? sentJobName(task, args.value()) : undefined;
  if (lineText === undefined || name?.includes(basename(lineText), task.length)) return name;
  return `${name ?? task} ${lineText}`;
}

/**
 * Names a job for a fleet, as in `render scene.blend frame=17`. Apart from the file, the name includes only numeric
 * arguments, because text may be a secret.
 */
function sentJobName(task: string, args: unknown): string {
  const { file, out, ...values } = fieldsOf(args);
  const numbers = Object.entries(values).filter(
    ([, value]) => typeof value === 'number' || (typeof value === 'string' && /^-?[\d.]{1,8}$/.test(value)),
  );
  const path = textOf(file) ?? textOf(out);
  // Show only the base name of an absolute path. Job lists cut off the end of a long name, and the end is what
  // distinguishes one path from another.
  const shown = path === null ? [] : [path.startsWith('/') ? path.slice(path.lastIndexOf('/') + 1) : path];
  return [task, ...shown, ...numbers.map(([name, value]) => `${name}=${value}`)].join(' ');
}
