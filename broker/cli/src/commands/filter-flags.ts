/** Declares the flags that select jobs. client/jobs/job-filter.ts implements them. */
import { type Command, InvalidArgumentError, Option } from 'commander';
import type { JobState } from '../client/jobs/history.js';
import { queueNameProblem } from '../core/queue-name.js';
import { parsePast } from '../terminal/flag-values.js';
import { plain } from '../terminal/terminal.js';

const STATES: readonly JobState[] = ['waiting', 'running', 'done', 'failed', 'cancelled'];
const SYNONYMS: ReadonlyMap<string, JobState> = new Map([
  ['queued', 'waiting'],
  ['pending', 'waiting'],
  ['completed', 'done'],
  ['succeeded', 'done'],
  ['canceled', 'cancelled'],
]);
const MAX_TASK_BYTES = 255;

/**
 * Adds the filter flags. `all` is the help text of `--all`. Each state has a flag, such as `--failed`, but the help
 * shows only the flags of `states`.
 */
export function withFilterFlags(command: Command, all: string, states = STATES): Command {
  command
    .option('--all', all)
    .option('--task <name>', 'only jobs of this task; may be repeated', addTask)
    .option('--queue <name>', 'only jobs of this queue; may be repeated', addQueue)
    .option('--find <text>', 'only jobs whose name contains this text, in any case', parseFind)
    .option('--state <list>', `only these states: ${states.join(',')}`, addStates);
  for (const state of STATES)
    command.addOption(new Option(`--${state}`, `--state ${state}`).hideHelp(!states.includes(state)));
  return command.option('--since <when>', 'only jobs after this: 2h, today, 08:30, 2026-12-16', parsePast);
}

function addTask(name: string, before: readonly string[] = []): string[] {
  if (name === '' || Buffer.byteLength(name) > MAX_TASK_BYTES)
    throw new InvalidArgumentError('Give the name of a task.');
  return [...before, name];
}

export function parseQueue(name: string): string {
  const problem = queueNameProblem(name);
  if (problem !== undefined) throw new InvalidArgumentError(`The name of a queue ${problem}.`);
  return name;
}

function addQueue(name: string, before: readonly string[] = []): string[] {
  return [...before, parseQueue(name)];
}

/**
 * Parses the value of `--find`. It rejects blank text, such as an unset shell variable gives, because that would select
 * almost every job. Invisible characters count as blank, because the search ignores them.
 */
function parseFind(text: string, before: string | undefined): string {
  if (before !== undefined) throw new InvalidArgumentError('Give --find only once.');
  if (plain(text).trim() === '') throw new InvalidArgumentError("Give a part of a job's name.");
  return text;
}

function addStates(list: string, before: readonly JobState[] = []): JobState[] {
  const states = list.split(',').map((typed) => {
    const word = typed.trim().toLowerCase();
    const state = STATES.find((each) => each === word) ?? SYNONYMS.get(word);
    if (state === undefined) throw new InvalidArgumentError(`The states are ${STATES.join(', ')}.`);
    return state;
  });
  return [...before, ...states];
}
