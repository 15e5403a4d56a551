/**
 * Refuses a job that lacks the resources or dependencies needed to fill the `{uses.…}` and `{after.…}` placeholders in
 * its task or its `--env` values.
 */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { HOST_FILES } from '@reelhost/daemon/host/host-files';
import { jobPlaceholdersOf } from '@reelhost/daemon/tasks/command-task';
import { demandsOf, dependencyCountFault, type JobDemands } from '@reelhost/daemon/tasks/job-placeholders';
import { GPU, namesGpus, shellWord } from '@reelhost/protocol/internal';
import type { BrokerClient, EnqueueRequest } from '@reelhost/sdk';
import { inspect, requireStateDir } from '../client/connect/connection.js';
import { fieldsOf, listOf, numberOf, textOf } from '../core/json-fields.js';
import { CommandError, ExitCode } from '../exit-codes.js';

/** Parses the `demands` attribute that a command task has registered. */
export function readDemands(attribute: unknown): JobDemands {
  const { units, after, single } = fieldsOf(attribute);
  return { units: listOf(units).map(String), after: numberOf(after) ?? 0, single: textOf(single) };
}

/**
 * Checks that the job can fill the placeholders of its task and of `--env`.
 * @param variables the values of `--env`
 * @param addUses says how the user gives the job a resource
 * @throws CommandError usage
 */
export async function requireDemands(
  client: BrokerClient,
  { task, after = [], uses = {} }: Pick<EnqueueRequest, 'task' | 'after' | 'uses'>,
  ofTask: JobDemands | undefined,
  variables: Readonly<Record<string, string>> = {},
  addUses = (name: string): string => `add --uses ${shellWord(name)}`,
): Promise<void> {
  const ofFlags = demandsOf(jobPlaceholdersOf(Object.values(variables)));
  for (const [who, demands] of [
    [task, ofTask],
    ['--env', ofFlags],
  ] as const) {
    if (demands === undefined) continue;
    let fault = dependencyCountFault(demands, after.length);
    for (const name of demands.units) fault ??= await unitFault(client, task, name, uses, addUses(name));
    if (fault !== undefined) throw new CommandError(ExitCode.usage, `${who}: ${fault}`);
  }
}

async function unitFault(
  client: BrokerClient,
  task: string,
  name: string,
  uses: object,
  advice: string,
): Promise<string | undefined> {
  const { resources, gpus } = (await inspect(client, 'resources')).data;
  const resource = resources.find((each) => each.name === name);
  const isCards = name === GPU && gpus?.found === true;
  if (resource?.units === undefined && !isCards) {
    const what = resource === undefined ? `there is no resource ${name}` : `${name} has no named units`;
    return `{uses.${name}}: ${what}; name its units in [resources], as in ${name} = ["0", "1"], then: reelhost reload`;
  }
  const holds = (all: object): boolean => (isCards ? namesGpus(all) : Object.hasOwn(all, name));
  // If the policy is unreadable, the executor checks.
  const ofTask = taskUses(client, task);
  if (holds(uses) || ofTask === undefined || holds(ofTask)) return undefined;
  return `{uses.${name}}: the job would not hold ${name}; ${advice}`;
}

/** What the host's policy gives each job of the task, or undefined if the policy is unreadable. */
export function taskUses(client: BrokerClient, task: string): object | undefined {
  try {
    const { tasks } = JSON.parse(readFileSync(join(requireStateDir(client), HOST_FILES.brokerPolicy), 'utf8'));
    return fieldsOf(fieldsOf(fieldsOf(tasks)[task])['uses']);
  } catch {
    return undefined;
  }
}
