/**
 * Describes how a requested step differs from its earlier successful run. The broker compares only a hash and cannot
 * name the difference, so this module reads the earlier run's order or arguments.
 */
import { isCommandTask, readOrderedCommand } from '@reelhost/daemon/commands/command-order';
import { LOCAL_RUN_TASK, readLocalOrder } from '@reelhost/daemon/encodes/local-run';
import type { BrokerClient } from '@reelhost/sdk';
import { fieldsOf } from '../../core/json-fields.js';
import { inspect, requireStateDir } from '../connect/connection.js';
import { entryOf } from '../jobs/history.js';
import { readSteps } from './steps.js';

/**
 * The fields of a step's request that `describeChange` compares. The values of `--env` and the content of `--stdin`
 * also define a step, but are left out here because the host does not keep them after the step has succeeded.
 */
export interface StepWork {
  readonly task: string;
  readonly cwd: string | undefined;
  readonly argv?: readonly string[] | undefined;
  readonly args?: unknown;
  readonly mergeOutput?: boolean | undefined;
  readonly unchecked?: boolean | undefined;
  readonly allowDamaged?: boolean | undefined;
  readonly preset?: unknown;
  readonly chunkSec?: unknown;
  /** The names of `--env`. */
  readonly variables?: readonly string[];
  readonly hasStdin?: boolean | undefined;
}

const SHOWN_CHARS = 120;

/** Describes the first difference from the recorded step, or returns undefined if that is unknown. */
export async function describeChange(
  client: BrokerClient,
  parent: string,
  name: string,
  now: StepWork,
): Promise<string | undefined> {
  const before = await recordedWork(client, parent, name);
  if (before === undefined) return undefined;
  const [old, fresh] = [factsOf(before), factsOf(now)];
  for (const what of new Set([...old.keys(), ...fresh.keys()])) {
    const [was = 'absent', is = 'absent'] = [old, fresh].map((facts) => JSON.stringify(facts.get(what)));
    if (was !== is) return `${what} was ${excerpt(was, is)} and is now ${excerpt(is, was)}`;
  }
  if (!isCommandTask(now.task)) return undefined;
  const unseen = (now.variables ?? []).map((variable) => `the value of --env ${variable}`);
  if (now.hasStdin === true) unseen.push('the content of --stdin');
  return unseen.length === 0 ? undefined : `${unseen.join(' or ')} has changed`;
}

async function recordedWork(client: BrokerClient, parent: string, name: string): Promise<StepWork | undefined> {
  const outer = entryOf([(await inspect(client, 'job', { id: parent })).data]);
  const depth = outer.stepPath?.length ?? 0;
  const steps = await readSteps(client, outer);
  const step = steps.find(({ stepPath = [] }) => stepPath.length === depth + 1 && stepPath[depth] === name);
  if (step === undefined) return undefined;
  const { id, task, cwd } = (await inspect(client, 'job', { id: step.id })).data;
  if (task === LOCAL_RUN_TASK) {
    const order = readLocalOrder(requireStateDir(client), id);
    return order === null ? undefined : { ...order, task, variables: [] };
  }
  if (!isCommandTask(task)) {
    const args = await client.argsOf(id);
    return args && { task, cwd, args: args.value() };
  }
  const command = readOrderedCommand(requireStateDir(client), id);
  if (command?.given === undefined) return undefined;
  const { named, templates, hasStdin } = command.given;
  return { ...command, task, variables: [...named, ...Object.keys(templates)], hasStdin };
}

/** Returns the step's facts, keyed by the words that name them in a message. */
function factsOf(work: StepWork): Map<string, unknown> {
  const { task, argv = [] } = work;
  const isCommand = isCommandTask(task);
  const facts = new Map<string, unknown>()
    .set('its task', task)
    .set('its folder', work.cwd)
    .set('its preset', work.preset);
  for (const [at, word] of (task === LOCAL_RUN_TASK ? ['ffmpeg', ...argv] : argv).entries())
    facts.set(at === 0 ? 'its program' : `argument ${at}`, word);
  for (const [key, value] of Object.entries(fieldsOf(work.args))) facts.set(`argument ${key}`, value);
  facts.set('--merge-output', work.mergeOutput).set('--unchecked', work.unchecked).set('--chunk', work.chunkSec);
  facts.set('--allow-damaged', work.allowDamaged);
  return isCommand ? facts.set('--env', work.variables?.toSorted()).set('--stdin', work.hasStdin) : facts;
}

/** Shortens a long text to the section around its first difference from `other`. */
function excerpt(text: string, other: string): string {
  if (text.length <= SHOWN_CHARS) return text;
  let same = 0;
  while (text[same] === other[same]) same += 1;
  const from = Math.max(0, same - SHOWN_CHARS / 2);
  return `${from > 0 ? '…' : ''}${text.slice(from, from + SHOWN_CHARS)}${from + SHOWN_CHARS < text.length ? '…' : ''}`;
}
