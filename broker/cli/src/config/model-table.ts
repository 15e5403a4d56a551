/** Defines the `[model]` table, and derives the bridge's flags from it. The bridge validates the address. */

import { Argument } from '@reelhost/daemon/tasks/common-keys';
import { GPU, unitsFault } from '@reelhost/protocol/internal';
import { z } from 'zod';
import { flag } from './part.js';
import { type ResourceTable, usesFoundCards, usesProblem } from './resource-table.js';
import { Executor } from './work-tables.js';

const Url = z
  .url({ protocol: /^https?$/, error: 'must be an address such as http://127.0.0.1:11434', abort: true })
  // Reject anything that may hold a secret, because the URL is passed on the bridge's command line.
  .refine((text) => !/[?#]/.test(text) && !new URL(text).username && !new URL(text).password, {
    error: 'must not contain a user name, a password or a query; put a key in a file and name that in api_key_file',
  });

const UNLOAD =
  'must be a list of the program and its arguments, such as ["ollama", "stop", "llama3.2"]; there is no shell';

export const ModelTable = z.strictObject({
  enabled: z.boolean().default(true),
  url: Url,
  allow_remote: z.boolean().default(false),
  api_key_file: z.string().min(1).optional(),
  concurrency: z.int().min(1).max(64).optional(),
  uses: Executor.shape.uses,
  /** For each resource with named units, the units that the model server runs on. */
  units: z.record(z.string(), z.array(z.string(), 'must be a list of units, such as ["0"]')).default({}),
  unload: z
    .array(Argument, UNLOAD)
    .refine(([program]) => Boolean(program), UNLOAD)
    .optional(),
});

export type ModelConfig = z.infer<typeof ModelTable>;

interface Tables {
  readonly model?: ModelConfig | undefined;
  readonly bridge?: { readonly enabled: boolean; readonly pool_credential_file?: string | undefined } | undefined;
  readonly resources: ResourceTable;
}

/** Checks `[model]` against the other tables. Without `[bridge]` it is valid and unused, as after `reelhost leave`. */
export function checkModel({ model, bridge, resources }: Tables, context: z.RefinementCtx): void {
  if (model?.enabled !== true) return;
  const refuse = (path: string[], message: string): void =>
    context.addIssue({ code: 'custom', path: ['model', ...path], message });
  if (bridge?.enabled === true && bridge.pool_credential_file !== undefined) {
    refuse([], 'only a paired device can share a model, not a pool worker');
  }
  const fault = usesProblem(model.uses, resources);
  if (fault !== undefined) refuse(['uses'], fault);
  for (const [name, units] of Object.entries(model.units)) {
    // Which cards the host will find is not known yet.
    const isCards = name === GPU && usesFoundCards(model.uses, resources);
    const listed = isCards ? units.filter((unit) => /^\d+$/.test(unit)) : resources[name];
    const problem = isCards || Object.hasOwn(model.uses, name) ? unitsProblem(units, listed) : 'is not in uses';
    if (problem !== undefined) refuse(['units', name], problem);
  }
}

function unitsProblem(units: readonly string[], listed: Tables['resources'][string] | undefined): string | undefined {
  if (typeof listed !== 'object') return 'needs a list of units in [resources], such as ["0", "1"]';
  const unknown = units.find((unit) => !listed.includes(unit));
  return unknown === undefined ? unitsFault(units) : `has no unit "${unknown}" in [resources]`;
}

export function modelFlags(model: ModelConfig | undefined): string[] {
  if (model?.enabled !== true) return [];
  return [
    ...flag('--model-url', model.url),
    ...(model.allow_remote ? ['--model-allow-remote'] : []),
    ...flag('--model-key-file', model.api_key_file),
    ...flag('--model-concurrency', model.concurrency),
    ...Object.entries(model.uses).flatMap(([name, count]) => flag('--model-uses', `${name}=${count}`)),
    ...Object.entries(model.units).flatMap(([name, units]) =>
      units.flatMap((unit) => flag('--model-unit', `${name}=${unit}`)),
    ),
    ...(model.unload ?? []).flatMap((word) => flag('--model-unload', word)),
  ];
}
