/** Builds the names by which lists can distinguish the jobs of a batch. */
import { basename } from 'node:path';
import { MAX_JOB_NAME_BYTES, memberTexts } from '@reelhost/protocol/internal';
import type { RawJson } from '@reelhost/sdk';
import { fieldsOf, textOf } from '../core/json-fields.js';
import { LINE_PLACEHOLDER } from './command-list.js';
import type { Input } from './order-writer.js';

/** Puts a line of `--batch`, or the number of a line of `--jsonl`, into `--name`. Returns undefined if that has no `{}`. */
export function filledName(name: string | undefined, lineText: string): string | undefined {
  return name?.includes(LINE_PLACEHOLDER) ? name.split(LINE_PLACEHOLDER).join(lineText) : undefined;
}

/**
 * Names the jobs of `--jsonl`. The number of a job's line replaces `{}` in `--name`. Without `--name`, that number
 * follows each default name that several jobs would have, as in `train lr=0.01 #7`.
 */
export function withLineNames(
  task: string,
  inputs: readonly Input[],
  name: string | undefined,
  isSent: boolean,
): Input[] {
  if (name !== undefined) return inputs.map((input) => ({ ...input, name: filledName(name, String(input.line)) }));
  // A job for a fleet has a default name of its own, which already shows its file and its numbers.
  const words = isSent
    ? inputs.map(({ args }) => sentJobWords(task, args.value()))
    : differingNumbers(inputs).map((numbers) => [task, ...numbers]);
  const names = words.map((each) => joinedWhole(each));
  const uses = new Map<string, number>();
  for (const each of names) uses.set(each, (uses.get(each) ?? 0) + 1);
  return inputs.map((input, at) => {
    const [own = [], usual = task] = [words[at], names[at]];
    if (uses.get(usual) !== 1) return { ...input, name: joinedWhole(own, ` #${input.line}`) };
    return isSent || usual === task ? input : { ...input, name: usual };
  });
}

/** Lists each line's numbers that differ between the lines. All other values stay out, because they may be secrets. */
function differingNumbers(inputs: readonly Input[]): string[][] {
  const lines = inputs.map(({ args }) => numbersOf(args));
  const shared = new Set(lines[0]);
  for (const numbers of lines) {
    const own = new Set(numbers);
    for (const number of shared) if (!own.has(number)) shared.delete(number);
  }
  return lines.map((numbers) => numbers.filter((number) => !shared.has(number)));
}

/** Leaves out the words that do not fit into a name, because a cut would turn `lr=2.5e-05` into another number. */
function joinedWhole(words: readonly string[], suffix = ''): string {
  const text = `${words.join(' ')}${suffix}`;
  if (Buffer.byteLength(text) <= MAX_JOB_NAME_BYTES) return text;
  let name = '';
  for (const word of words) {
    if (Buffer.byteLength(`${name}${word} …${suffix}`) > MAX_JOB_NAME_BYTES) break;
    name += `${word} `;
  }
  return `${name}…${suffix}`;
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
  const name = isSent ? sentJobWords(task, args.value()).join(' ') : undefined;
  if (lineText === undefined || name?.includes(basename(lineText), task.length)) return name;
  return `${name ?? task} ${lineText}`;
}

/**
 * Names a job for a fleet, as in `render scene.blend frame=17`. Apart from the file, the name includes only numeric
 * arguments, because text may be a secret.
 */
function sentJobWords(task: string, args: unknown): string[] {
  const { file, out, ...values } = fieldsOf(args);
  const numbers = Object.entries(values).filter(
    ([, value]) => typeof value === 'number' || (typeof value === 'string' && /^-?[\d.]{1,8}$/.test(value)),
  );
  const path = textOf(file) ?? textOf(out);
  // Show only the base name of an absolute path. Job lists cut off the end of a long name, and the end is what
  // distinguishes one path from another.
  const shown = path === null ? [] : [path.startsWith('/') ? path.slice(path.lastIndexOf('/') + 1) : path];
  return [task, ...shown, ...numbers.map(([name, value]) => `${name}=${value}`)];
}
