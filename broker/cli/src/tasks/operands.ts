/** The words after a task's name: one JSON object, or `key=value`, `key:=JSON` and one bare value. */
import { nearest } from '@reelhost/daemon/nearest';
import { type RawJson, raw } from '@reelhost/sdk';
import { usage } from '../exit-codes.js';
import { remark } from '../terminal/terminal.js';
import { parseArguments, readArguments } from './arguments.js';
import type { TaskFacts } from './task-host.js';

/** Only the host knows the placeholder that a bare value fills. @throws CommandError usage */
export type Operands = (facts: TaskFacts) => RawJson;

const PAIR = /^([\p{L}_][\p{L}\p{N}_.-]{0,255})(:?=)/u;
const JSON_START = /^\s*[{[]|^-?$/;

/** @throws CommandError usage for what is wrong whatever the task */
export async function readOperands(task: string, words: readonly string[]): Promise<Operands> {
  if (words.length <= 1 && JSON_START.test(words[0] ?? '')) {
    const args = await readArguments(words[0]);
    return () => args;
  }
  if (words.some((word) => /^\s*\{|^-$/.test(word)))
    throw usage('give the arguments as one JSON object in single quotes, or all as key=value');
  const members = new Map<string, string>();
  const bare: string[] = [];
  for (const word of words) {
    const [head, key, operator] = PAIR.exec(word) ?? [];
    if (head === undefined || key === undefined) bare.push(word);
    else if (members.has(key)) throw usage(`${key} is given twice; for a list write ${key}:='["a","b"]'`);
    else
      members.set(
        key,
        operator === '=' ? JSON.stringify(word.slice(head.length)) : jsonOf(key, word.slice(head.length)),
      );
  }
  return (facts) => {
    warnOfUnused(task, [...members.keys()], facts);
    const open = facts.required.filter((name) => !members.has(name));
    if (bare.length > 1 || (bare.length === 1 && open.length !== 1))
      throw usage(facts.warning ?? askForNames(task, open));
    const all = [...members, ...bare.map((value) => [open[0], JSON.stringify(value)])];
    return parseArguments(`{${all.map(([key, json]) => `${JSON.stringify(key)}:${json}`).join(',')}}`);
  };
}

function jsonOf(key: string, text: string): string {
  try {
    return raw(text).text;
  } catch {
    throw usage(`${key}:= needs JSON, such as 3, true or '["a"]'; for text write ${key}=…`);
  }
}

/** A misspelt key would leave its placeholder at the default. */
function warnOfUnused(task: string, keys: readonly string[], { placeholders }: TaskFacts): void {
  for (const key of placeholders === undefined ? [] : keys.filter((each) => !placeholders.includes(each))) {
    const meant = nearest(key, placeholders ?? []);
    remark(`warning: ${task} has no placeholder {${key}}${meant === undefined ? '' : `; did you mean ${meant}?`}`);
  }
}

function askForNames(task: string, open: readonly string[]): string {
  const example = (open.length > 0 ? open : ['key']).map((name) => `${name}=…`).join(' ');
  return `name each argument, and quote values with spaces: ${task} ${example}`;
}
