/**
 * Handles a job's environment variables, from `--env` and `pass_env`. Messages name variables, never values.
 *
 * A host that was started on demand has the environment of whichever shell started it, so the job of a `[[task]]`
 * carries the submitter's `pass_env` values. If a job cannot carry them, or the owner has started the host, the job
 * gets the host's values, and a warning names the variables that differ from the submitter's.
 */
import { isUtf8 } from 'node:buffer';
import { environOf, hostValues, split } from '../client/health/host-environment.js';
import { isUpAlive, type UpPartStatus } from '../client/state-dir/status-file.js';
import { LOCAL_HOST } from '../config/local-host-config.js';
import { usage } from '../exit-codes.js';
import { printNotice } from '../terminal/terminal.js';
import type { Order } from './order-writer.js';
import type { TaskFacts } from './task-host.js';

export type EnvFlags = Pick<Order['environment'], 'named' | 'templates'>;

const NAME = /^[A-Za-z_][A-Za-z0-9_]*$/;

/** Parses the `--env` flags. If a name is repeated, its last flag wins. @throws CommandError usage */
export function readEnvFlags(flags: readonly string[] = []): EnvFlags {
  const [named, templates] = [new Map<string, string>(), new Map<string, string>()];
  for (const flag of flags) {
    const [name = ''] = flag.split('=', 1);
    if (!NAME.test(name)) throw usage('--env takes NAME or NAME=VALUE; a name has only letters, digits and "_"');
    const value = flag === name ? ownValue(name) : flag.slice(name.length + 1);
    if (value === null) throw usage(`--env ${name}: it is not set here; export it, or write --env ${name}=VALUE`);
    (flag === name ? templates : named).delete(name);
    (flag === name ? named : templates).set(name, value);
  }
  return { named: Object.fromEntries(named), templates: Object.fromEntries(templates) };
}

export function namesOf({ named, templates }: EnvFlags): string[] {
  return [...Object.keys(named), ...Object.keys(templates)];
}

/** @throws CommandError usage for a name that the task does not allow */
export function requireAllowed(task: string, names: readonly string[], { parts }: TaskFacts): void {
  const allowed = parts.flatMap(({ variables = [] }) => variables.map(({ name }) => name));
  const refused = names.filter((name) => !allowed.includes(name));
  if (refused.length === 0) return;
  const only = allowed.length === 0 ? '' : `, only ${allowed.join(', ')}`;
  const fix = `add ${refused.map((name) => `"${name}"`).join(', ')} to allow_env = […] of its [[task]], then: reelhost reload`;
  throw usage(`${task} does not allow --env ${refused.join(', ')}${only}; ${fix}`);
}

/** Returns this shell's values of the task's `pass_env` if the host was started on demand. Null means unset. */
export function carriedValues({ up, parts }: TaskFacts): Record<string, string | null> {
  return up?.config === LOCAL_HOST ? ownValues(parts.flatMap(passedNames)) : {};
}

export function ownValues(names: readonly string[]): Record<string, string | null> {
  return Object.fromEntries(names.map((name) => [name, ownValue(name)]));
}

/**
 * Warns if the task's jobs get other `pass_env` values than this shell has.
 * @param brought the names of the variables that the jobs carry themselves
 */
export function warnOfOtherValues({ up, parts }: TaskFacts, brought: readonly string[] = []): void {
  const asked = parts.map((part) => ({ part, names: passedNames(part).filter((name) => !brought.includes(name)) }));
  if (up === null || asked.every(({ names }) => names.length === 0) || !isUpAlive(up)) return;
  const isOnDemand = up.config === LOCAL_HOST;
  const ofHost = hostValues(up);
  const differs = (name: string): boolean => {
    if (ofHost === undefined) return isOnDemand;
    // If the owner started the host, its values are intended, so a variable that is unset in this shell is no mismatch.
    return (isOnDemand || ownValue(name) !== null) && ownValue(name) !== (ofHost.get(name) ?? null);
  };
  const warnings = asked.flatMap(({ part, names }) => {
    const other = names.filter(differs);
    if (other.length === 0) return [];
    const restart = isOnDemand ? 'stop the host first: reelhost stop --wait' : 'start the host with it';
    const fix = !isOnDemand && part.name.startsWith('task ') ? `submit with --env ${other.join(' --env ')}` : restart;
    const who = part.name.replace(/^(executor \S+) \d+$/, '$1');
    return `warning: ${who} gets ${other.join(', ')} as it was when the host started, not as it is here; to use yours, ${fix}`;
  });
  for (const warning of new Set(warnings)) printNotice(warning);
}

/**
 * Warns that scheduled jobs may get other `pass_env` values than this shell has. A schedule does not store these
 * values, so its jobs get those of whichever host is running then.
 */
export function warnOfScheduledValues(facts: TaskFacts): void {
  warnOfOtherValues(facts);
  const names = new Set(facts.up?.config === LOCAL_HOST ? facts.parts.flatMap(passedNames) : []);
  if (names.size > 0) printNotice(`note: its jobs get ${[...names].join(', ')} from whichever shell starts the host`);
}

/**
 * Returns the names of this process's environment variables that are not UTF-8, which Node cannot pass on unchanged.
 */
export function undecodedVariables(): string[] {
  return (environOf('self') ?? []).filter((entry) => !isUtf8(entry)).map((entry) => split(entry)[0]);
}

function passedNames({ variables = [] }: UpPartStatus): string[] {
  return variables.filter(({ isPassed }) => isPassed).map(({ name }) => name);
}

function ownValue(name: string): string | null {
  return Object.hasOwn(process.env, name) ? (process.env[name] ?? null) : null;
}
