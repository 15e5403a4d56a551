/**
 * Adds the tables of the drop-ins to a configuration. A fault in a drop-in never fails the configuration: that file is
 * left out whole, and listed in `faultyFiles`. See docs/reference/configuration.md, Files in config.d.
 */
import { dirname } from 'node:path';
import { z } from 'zod';
import { CommandError, ExitCode } from '../exit-codes.js';
import type { FaultyFile } from './config-source.js';
import type { Config } from './config-tables.js';
import { describeIssue, parseToml, requireTokens, withAbsoluteWork } from './config-text.js';
import type { DropInFile } from './drop-in-files.js';
import { checkOffers } from './fleet-keys.js';
import { expandHome } from './paths.js';
import { grantProblems, type SandboxHost } from './task-sandbox.js';
import { checkReferences, Executor, type ExecutorConfig, Task, type TaskConfig } from './work-tables.js';

const TABLES = ['executor', 'task'] as const;
const DropIn = z.object({ executor: z.array(Executor).default([]), task: z.array(Task).default([]) });

interface Work {
  readonly executor: ExecutorConfig[];
  readonly task: TaskConfig[];
}

type Host = Work &
  SandboxHost &
  Pick<z.infer<typeof Config>, 'broker' | 'bridge' | 'resources'> & { readonly faultyFiles?: readonly FaultyFile[] };

/** Returns the configuration with the tables of each valid drop-in. Earlier tables keep their names. */
export function withDropIns<Settings extends Host>(config: Settings, dropIns: readonly DropInFile[]): Settings {
  let merged = config;
  const faultyFiles: FaultyFile[] = [];
  for (const dropIn of dropIns) {
    const { file } = dropIn;
    try {
      if ('problem' in dropIn) faultyFiles.push({ reason: dropIn.problem, file });
      else merged = merge(merged, checkDropIn(dropIn.text, file, config), file);
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      faultyFiles.push({ reason: error.message.replace(':\n  ', ': ').replaceAll('\n  ', '; '), file });
    }
  }
  return { ...merged, faultyFiles };
}

/** Returns the configuration without the tables of these drop-ins. */
export function withoutDropIns<Settings extends Host>(config: Settings, faulty: readonly FaultyFile[]): Settings {
  const isKept = ({ definedIn }: ExecutorConfig | TaskConfig): boolean =>
    !faulty.some(({ file }) => file === definedIn);
  return {
    ...config,
    executor: config.executor.filter(isKept),
    task: config.task.filter(isKept),
    faultyFiles: [...(config.faultyFiles ?? []), ...faulty],
  };
}

/** Checks a drop-in against the host's settings, but not against other tables. @throws CommandError badConfig */
function checkDropIn(text: string, file: string, config: Host): Work {
  const json = parseToml(text, file);
  const others = Object.keys(json).filter((key) => !Object.hasOwn(DropIn.shape, key));
  refuse(
    file,
    others.map((key) => `${key}: is not allowed here; a file in config.d holds only [[task]] and [[executor]]`),
  );
  const parsed = DropIn.superRefine(
    (work, context) => {
      checkReferences({ ...config, ...work, watch: [] }, context);
      checkOffers({ ...config, ...work }, context);
    },
    { when: ({ issues }) => issues.length === 0 },
  ).safeParse(json);
  if (!parsed.success) throw invalid(file, parsed.error.issues.map(describeIssue));
  requireTokens({ ...parsed.data, watch: [] }, file, config.file);
  const { executor, task } = withAbsoluteWork(parsed.data, file, config.file);
  return {
    executor: executor.map((block) => ({ ...block, definedIn: file })),
    task: task.map((block) => ({ ...withAbsoluteGrants(block, file), definedIn: file })),
  };
}

function withAbsoluteGrants(block: TaskConfig, file: string): TaskConfig {
  const { sandbox } = block;
  if (typeof sandbox !== 'object') return block;
  return { ...block, sandbox: { ...sandbox, read: sandbox.read.map((path) => expandHome(path, dirname(file))) } };
}

/** @throws CommandError badConfig if the drop-in's tables conflict with earlier ones */
function merge<Settings extends Host>(config: Settings, own: Work, file: string): Settings {
  const taken = TABLES.flatMap((table) =>
    own[table].flatMap(({ name }, at) => {
      const earlier: readonly (ExecutorConfig | TaskConfig)[] = config[table];
      const first = earlier.find((block) => block.name === name);
      return first ? `${table}[${at}].name: ${name} is already defined in ${first.definedIn ?? config.file}` : [];
    }),
  );
  refuse(file, taken);
  const merged = { ...config, executor: [...config.executor, ...own.executor], task: [...config.task, ...own.task] };
  const offers = z.any().superRefine(checkOffers).safeParse(merged).error?.issues ?? [];
  refuse(
    file,
    offers.map(({ message }) => `together with the earlier files, ${message}`),
  );
  refuse(file, grantProblems(merged, own.task));
  if (own.task.some(({ token_file }) => token_file !== undefined) && grantProblems(merged, config.task).length > 0)
    throw invalid(file, ["token_file: lies in a folder that another file's task shows to its sandbox; move it"]);
  return merged;
}

function refuse(file: string, problems: readonly string[]): void {
  if (problems.length > 0) throw invalid(file, problems);
}

function invalid(file: string, problems: readonly string[]): CommandError {
  return new CommandError(ExitCode.badConfig, `${file} is invalid:\n  ${problems.join('\n  ')}`);
}
