/**
 * Parses the words after a task's name into a job's arguments. They are either one JSON object, or any number of
 * `key=value` and `key:=JSON` pairs with at most one bare value, which has no key.
 */
import { type RawJson, raw } from '@reelhost/sdk';
import { usage } from '../exit-codes.js';
import { parseArguments, readArguments } from './arguments.js';
import { LINE_PLACEHOLDER } from './command-list.js';
import type { TaskFacts } from './task-host.js';

/**
 * Builds a job's arguments from the parsed words. It needs the host's facts about the task, because only they show
 * which placeholder a value without `key=` fills.
 * @throws CommandError usage
 */
export type Operands = (facts: TaskFacts) => RawJson;

/** Builds the arguments of a batch's jobs, as {@link Operands} does. `line` replaces each `{}` in the values. */
export type BatchOperands = (facts: TaskFacts) => (line?: string) => RawJson;

const PAIR = /^([\p{L}_][\p{L}\p{N}_.-]{0,255})(:?=)/u;
const JSON_START = /^\s*[{[]|^-?$/;

/** Parses the words for one job. @throws CommandError usage for mistakes that do not depend on the task */
export async function readOperands(task: string, words: readonly string[]): Promise<Operands> {
  if (words.length <= 1 && JSON_START.test(words[0] ?? '')) {
    const args = await readArguments(words[0]);
    return () => args;
  }
  if (words.some((word) => /^\s*\{|^-$/.test(word)))
    throw usage('give the arguments as one JSON object in single quotes, or all as key=value');
  const argsFor = readPairs(task, words, false);
  return (facts) => argsFor(facts)();
}

/** Parses the words after a task's name for `--batch`. @throws CommandError usage */
export function readBatchOperands(task: string, words: readonly string[]): BatchOperands {
  if (!words.some((word) => word.includes(LINE_PLACEHOLDER)))
    throw usage(`with --batch, put {} where each line goes, as in: ${task} frame={}; a command goes after "--"`);
  if (words.some((word) => /^\s*\{\s*"/.test(word)))
    throw usage('with --batch, give the arguments as key=value; for JSON objects, use --jsonl');
  return readPairs(task, words, true);
}

/** Parses `key=value` words. It does so before a batch's line is inserted, so a line cannot add an argument. */
function readPairs(task: string, words: readonly string[], hasLines: boolean): BatchOperands {
  const members = new Map<string, (line: string | undefined) => string>();
  const bare: string[] = [];
  for (const word of words) {
    const [head, key, operator] = PAIR.exec(word) ?? [];
    if (head === undefined || key === undefined) bare.push(word);
    else if (members.has(key))
      throw usage(
        `${key} is given twice; for a list write ${key}:='["a","b"]', and for one job per value use --batch with ${key}={}`,
      );
    else members.set(key, memberOf(key, operator === ':=', word.slice(head.length), hasLines));
  }
  return (facts) => {
    // For a task that is sent to a fleet, a value without `key=` always fills `file`, even if `file` is optional.
    const open = (facts.isSent === true ? ['file'] : facts.required).filter((name) => !members.has(name));
    if (bare.length > 1 || (bare.length === 1 && open.length !== 1))
      throw usage(facts.warning ?? askForNames(task, open));
    return (line) => {
      const all = [
        ...[...members].map(([key, json]) => [key, json(line)]),
        ...bare.map((value) => [open[0], JSON.stringify(filled(value, line))]),
      ];
      return parseArguments(`{${all.map(([key, json]) => `${JSON.stringify(key)}:${json}`).join(',')}}`);
    };
  };
}

function memberOf(key: string, isJson: boolean, text: string, hasLines: boolean): (line: string | undefined) => string {
  const json = (value: string): string => (isJson ? jsonOf(key, value) : JSON.stringify(value));
  if (hasLines && text.includes(LINE_PLACEHOLDER)) return (line) => json(filled(text, line));
  const fixed = json(text);
  return () => fixed;
}

function filled(text: string, line: string | undefined): string {
  return line === undefined ? text : text.split(LINE_PLACEHOLDER).join(line);
}

function jsonOf(key: string, text: string): string {
  try {
    return raw(text).text;
  } catch {
    throw usage(`${key}:= needs JSON, such as 3, true or '["a"]'; for text write ${key}=…`);
  }
}

function askForNames(task: string, open: readonly string[]): string {
  const example = (open.length > 0 ? open : ['key']).map((name) => `${name}=…`).join(' ');
  return `name each argument, and quote values with spaces: ${task} ${example}`;
}
