/** Builds and submits the job for a watched file: an ffmpeg job, or a job of any task. */

import { basename, dirname, join } from 'node:path';
import { makeFolder } from '@reelhost/daemon/fs/durable-names';
import { unmountedReason } from '@reelhost/daemon/platform/mount-points';
import { WATCHED_NAMES } from '@reelhost/daemon/tasks/inline-scripts';
import { firstFault } from '@reelhost/daemon/tasks/settings';
import { bytesOf, fitStem } from '@reelhost/media/internal';
import { fileErrorMessage } from '@reelhost/protocol/internal';
import { type BrokerClient, type JobHandle, type RawJson, raw } from '@reelhost/sdk';
import { inspect } from '../../client/connect/connection.js';
import { openHost } from '../../client/host/local-host.js';
import { type JobOptions, jobName, submitter, timeoutOf } from '../../client/jobs/job-options.js';
import { nextAttributes } from '../../client/state-dir/status-file.js';
import { fillIn, findPreset, presetOrder } from '../../config/presets.js';
import { asKey, misspeltKeyFaults, taskArgsOf, watchFaults } from '../../config/watch-settings.js';
import { ffmpegWords } from '../../core/ffmpeg-words.js';
import { fieldsOf, listOf } from '../../core/json-fields.js';
import { ExitCode, usage } from '../../exit-codes.js';
import { distributionOf } from '../../run/distribution.js';
import { submit } from '../../run/submit.js';
import { requireDemands } from '../../submit/job-demands.js';
import { warnOfOtherValues } from '../../submit/job-variables.js';
import { lookUpTask, openTaskHost, requireArguments } from '../../submit/task-host.js';
import { printNotice } from '../../terminal/terminal.js';
import { OutFolderError } from '../disks/disk-faults.js';
import type { WatchedFile } from '../scan/folder.js';
import { millisecondsOf, namerOf, type WatchOptions } from '../watch-options.js';

/** A completely written file, with the values that its job needs. */
export interface Arrival {
  readonly id: string;
  readonly file: WatchedFile;
  /** The folder of the results; empty for a task without `--out`. */
  readonly out: string;
  /** `{out}`, relative to the output folder. */
  readonly outName: string;
  /** The fingerprints of the outputs that earlier jobs made for this file name. An encode may overwrite those. */
  readonly results: readonly string[];
  /** Whether the existing outputs need lasting copies, because they may come from another file that had this name. */
  readonly needsBackup: boolean;
  /**
   * The fingerprints in `results` of outputs left by an earlier file with the same name. Those outputs need lasting
   * copies even if `needsBackup` is false.
   */
  readonly inherited?: readonly string[] | undefined;
}

export interface Feed {
  readonly title: string;
  /** Describes the command or task. With the two folders, it identifies the watch's stored state (`commandKey`). */
  readonly key: string | readonly string[];
  /** An encode's arguments, with `{in}` and `{out}`. */
  readonly template?: readonly string[];
  /** Whether a job would overwrite the result of another file with the same `{out}`. */
  readonly overwrites: boolean;
  /** Connects to a host that can do the work. @throws CommandError */
  open(signal: AbortSignal): Promise<BrokerClient>;
  submit(client: BrokerClient, arrival: Arrival): Promise<JobHandle>;
  /** Whether a job can change the watched file that it is given. True when in doubt. */
  mayEdit(client: BrokerClient): Promise<boolean>;
}

const PLACEHOLDER = /\{(in|out|name)\}/g;

/**
 * Returns the `Feed` that submits each file's job: an ffmpeg job, or a job of the watch's task.
 * @throws CommandError with the exit code `usage` if the settings have a fault
 */
export function feedOf(options: WatchOptions): Feed {
  const fault = firstFault(watchFaults(options, namerOf(options)), namerOf(options));
  if (fault !== undefined) throw usage(fault);
  return options.task === undefined ? ffmpegFeed(options) : taskFeed(options.task, options);
}

/** The timeout of a file's job, in milliseconds. @throws CommandError usage if the host allows none so long */
export function jobTimeout(client: BrokerClient, options: WatchOptions): number {
  return timeoutOf(client, millisecondsOf(options.timeout_sec), namerOf(options)('timeout_sec'));
}

function termsOf(client: BrokerClient, options: WatchOptions, name: string): JobOptions {
  const { priority, uses = {}, exclusive } = options;
  const needs = { uses: Object.keys(uses).length === 0 ? undefined : uses, exclusive: exclusive || undefined };
  return { priority, ...needs, name: jobName(name), timeoutMs: jobTimeout(client, options) };
}

function ffmpegFeed(options: WatchOptions): Feed {
  const { preset: presetName, command = [], allow_damaged: allowDamaged = false } = options;
  const template = presetName === undefined ? ffmpegWords(command) : findPreset(presetName).argv;
  const preset = presetName === undefined ? undefined : presetOrder({ preset: presetName, allowDamaged });
  const damage = preset === undefined && allowDamaged && { allowDamaged };
  const files = { tokenFile: options.token_file, caFile: options.ca_file };
  // Marks need no token, because they send nothing.
  const distribution = options.markDone === true ? {} : distributionOf({ ...options, ...files }, namerOf(options));
  return {
    title: presetName ?? 'with your command',
    key: presetName ?? template,
    template,
    overwrites: false,
    mayEdit: async () => false,
    open: (signal) => openHost({ ...options, wait: options.once, signal, isWatch: true }, printNotice),
    async submit(client, { id, file: { path, mark, name }, out, outName, results, needsBackup, inherited }) {
      const argv = fillIn(template, path, join(out, fitOutName(outName, template)));
      const keepsNothing = options.backup === false;
      const found = { path, mark, results, needsBackup, keepsNothing, inherited, outFolder: out };
      const command = { argv, cwd: out, found, preset, ...damage, ...distribution };
      return submit(client, command, id, termsOf(client, options, name));
    },
  };
}

/** Shortens an encode's `{out}` so that the names of all its outputs fit into a file name. */
export function fitOutName(outName: string, template: readonly string[]): string {
  return join(dirname(outName), fitStem(basename(outName), longestSuffix(template)));
}

/** The longest suffix that the command appends to `{out}` within one file name. */
function longestSuffix(template: readonly string[]): string {
  const suffixes = template.flatMap((word) => word.split('{out}').slice(1)).map((rest) => rest.split('/')[0] ?? '');
  // A pattern such as `%d` grows when it is filled in.
  const filled = suffixes.map((suffix) => suffix.replace(/%\d{0,2}d/g, '0'.repeat(10)));
  return filled.reduce((longest, suffix) => (bytesOf(suffix) > bytesOf(longest) ? suffix : longest), '');
}

function taskFeed(task: string, options: WatchOptions): Feed {
  const args = raw(taskArgsOf(options));
  const hasOut = args.text.includes('{out}');
  const named = namerOf(options);
  const addUses = named === asKey ? (name: string): string => `add "${name}" to uses` : undefined;
  let isFirst = true;
  return {
    title: `task ${task}`,
    // Normalise the JSON, because different spacing in `--args` would otherwise process every file again.
    key: ['--task', task, JSON.stringify(args.value())],
    overwrites: hasOut,
    mayEdit: (client) => mayEdit(client, task, fieldsOf(args.value())['out']),
    async open(signal) {
      const client = await openTaskHost({ ...options, wait: options.once, signal, isWatch: true });
      if (!isFirst) return client;
      try {
        const facts = await lookUpTask(client, task);
        const { warning, isUnknown } = facts;
        if (isUnknown && options.attached !== true) throw usage(warning ?? '');
        if (warning !== undefined) printNotice(`warning: ${warning}`);
        requireArguments(task, facts, args, `${named('args')}: `);
        const { placeholders = [], defaulted = [] } = facts;
        const misspelt = firstFault(misspeltKeyFaults(options, { placeholders, defaulted }), named);
        if (misspelt !== undefined) throw usage(misspelt);
        await requireDemands(client, { task, uses: options.uses }, facts.demands, {}, addUses);
        warnOfOtherValues(facts);
        isFirst = false;
        return client;
      } catch (error) {
        await client.close();
        throw error;
      }
    },
    async submit(client, { id, file, out, outName }) {
      const values = { in: file.path, name: file.name, out: join(out, outName) };
      if (hasOut) makeOutFolder(dirname(values.out));
      // In valid JSON a placeholder can only stand inside a string.
      const text = args.text.replace(PLACEHOLDER, (_, key: keyof typeof values) =>
        JSON.stringify(values[key]).slice(1, -1),
      );
      const terms = { ...termsOf(client, options, file.name), ...submitter(out || undefined) };
      return client.enqueue({ ...terms, id, task, args: raw(await withNames(client, task, args, text, values)) });
    },
  };
}

/**
 * Adds the file's names to the JSON of a job's arguments if the task puts them into a shell's script. Its executor then
 * checks them as it does `file` and `out`.
 */
async function withNames(
  client: BrokerClient,
  task: string,
  template: RawJson,
  filled: string,
  values: Readonly<Record<'in' | 'out' | 'name', string>>,
): Promise<string> {
  const keys = Object.entries(fieldsOf(template.value())).flatMap(([key, value]) =>
    key !== 'file' && key !== 'out' && JSON.stringify(value).match(PLACEHOLDER) ? key : [],
  );
  if (keys.length === 0) return filled;
  // The lookup waits for a task that is just starting.
  const { up } = await lookUpTask(client, task, false);
  const { data } = await inspect(client, 'runtimes');
  const declared = [nextAttributes(task, up), ...data.map(({ tasks }) => tasks[task]?.attributes)];
  const inScripts = declared.flatMap((attributes) => listOf(attributes?.['inScripts']));
  if (!keys.some((key) => inScripts.includes(key))) return filled;
  // `{in}` comes before `{name}`, because it contains that.
  const names = (['in', 'out', 'name'] as const).flatMap((key) =>
    template.text.includes(`{${key}}`) ? values[key] : [],
  );
  return `${filled.trimEnd().slice(0, -1)},${JSON.stringify(WATCHED_NAMES)}:${JSON.stringify(names)}}`;
}

/**
 * Whether the task can change its input file. A task in a sandbox or on a fleet can write only to its argument `out`.
 * If that begins with `{out}`, it lies in the output folder, which is not watched.
 */
async function mayEdit(client: BrokerClient, task: string, out: unknown): Promise<boolean> {
  if (out !== undefined && !String(out).startsWith('{out}')) return true;
  const answer = await inspect(client, 'runtimes').catch(() => undefined);
  const declared = (answer?.data ?? []).flatMap(({ tasks }) => tasks[task] ?? []);
  return (
    declared.length === 0 ||
    declared.some(({ attributes: { sentTo, isSandboxed } }) => sentTo === undefined && isSandboxed !== true)
  );
}

function makeOutFolder(path: string): void {
  const unmounted = unmountedReason(path);
  if (unmounted !== undefined) throw new OutFolderError(ExitCode.unhealthy, unmounted);
  try {
    makeFolder(path);
  } catch (cause) {
    throw new OutFolderError(ExitCode.unhealthy, fileErrorMessage(cause), { cause });
  }
}
