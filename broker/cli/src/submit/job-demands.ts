/**
 * Refuses a job that lacks the resources or dependencies needed to fill the `{uses.…}` and `{after.…}` placeholders in
 * its task or its `--env` values.
 */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { HOST_FILES } from '@reelhost/daemon/host/host-files';
import { jobPlaceholdersOf } from '@reelhost/daemon/tasks/command-task';
import { demandsOf, dependencyCountFault, type JobDemands } from '@reelhost/daemon/tasks/job-placeholders';
import { shellWord } from '@reelhost/protocol/internal';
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
    for (const name of demands.units)
      fault ??= await unitFault(client, task, name, Object.hasOwn(uses, name), addUses(name));
    if (fault !== undefined) throw new CommandError(ExitCode.usage, `${who}: ${fault}`);
  }
}

async function unitFault(
  client: BrokerClient,
  task: string,
  name: string,
  isAsked: boolean,
  advice: string,
): Promise<string | undefined> {
  const resource = (await inspect(client, 'resources')).data.resources.find((each) => each.name === name);
  if (resource?.units === undefined) {
    const what = resource === undefined ? `there is no resource ${name}` : `${name} has no named units`;
    return `{uses.${name}}: ${what}; name its units in [resources], as in ${name} = ["0", "1"], then: reelhost reload`;
  }
  if (isAsked || mayTaskUse(requireStateDir(client), task, name)) return undefined;
  return `{uses.${name}}: the job would not hold ${name}; ${advice}`;
}

/**
 * Whether the host's policy gives the task this resource. True if the policy is unreadable, which leaves the check to
 * the executor.
 */
function mayTaskUse(stateDir: string, task: string, name: string): boolean {
  try {
    const { tasks } = JSON.parse(readFileSync(join(stateDir, HOST_FILES.brokerPolicy), 'utf8'));
    return Object.hasOwn(fieldsOf(fieldsOf(fieldsOf(tasks)[task])['uses']), name);
  } catch {
    return true;
  }
}
