/** Builds and submits the job for a watched file: an ffmpeg job, or a job of any task. */

import { basename, dirname, join } from 'node:path';
import { makeFolder } from '@reelhost/daemon/fs/durable-names';
import { unmountedReason } from '@reelhost/daemon/platform/mount-points';
import { TOKEN_FILE_VARIABLE } from '@reelhost/daemon/tasks/offers';
import { bytesOf, fitStem } from '@reelhost/media/internal';
import { fileErrorMessage } from '@reelhost/protocol/internal';
import { type BrokerClient, type JobHandle, raw } from '@reelhost/sdk';
import { inspect } from '../../client/connect/connection.js';
import { type HostChoice, openHost } from '../../client/host/local-host.js';
import { type JobFlags, jobName, jobOptions, submitter } from '../../client/jobs/job-options.js';
import { fillIn, findPreset, type PresetFlags, presetOrder } from '../../config/presets.js';
import { fieldsOf } from '../../core/json-fields.js';
import { ExitCode, usage } from '../../exit-codes.js';
import { type DistributionFlags, distributionOf } from '../../run/distribution.js';
import { withoutProgram } from '../../run/run.js';
import { submit } from '../../run/submit.js';
import { parseArguments } from '../../submit/arguments.js';
import { requireDemands } from '../../submit/job-demands.js';
import { warnOfOtherValues } from '../../submit/job-variables.js';
import { lookUpTask, openTaskHost, requireArguments } from '../../submit/task-host.js';
import { printNotice } from '../../terminal/terminal.js';
import { OutFolderError } from '../disks/disk-faults.js';
import type { WatchedFile } from '../scan/folder.js';

/** The flags of `watch` that say what to do with a file. */
export interface FeedFlags extends PresetFlags, JobFlags, HostChoice, DistributionFlags {
  readonly out?: string;
  readonly task?: string;
  readonly args?: string;
  readonly backup?: boolean;
}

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
 * Returns the `Feed` that submits each file's job: an ffmpeg job or, with `--task`, a job of that task.
 * @throws CommandError with the exit code `usage` if the flags or the command are invalid
 */
export function feedOf(words: readonly string[], flags: FeedFlags): Feed {
  if (flags.task === undefined) return ffmpegFeed(words, flags);
  if (words.length > 0 || presetOrder(flags) !== undefined)
    throw usage(`--task takes no preset or command; give its arguments as JSON: --args '{"file":"{in}"}'`);
  if (flags.allowDamaged === true) throw usage('--allow-damaged does not apply to --task');
  return taskFeed(flags.task, flags);
}

function ffmpegFeed(words: readonly string[], flags: FeedFlags): Feed {
  const template = templateOf(words, flags.preset);
  const preset = presetOrder(flags);
  const damage = preset === undefined && flags.allowDamaged === true && { allowDamaged: true };
  const tokenFile = flags.gateway === undefined ? undefined : process.env[TOKEN_FILE_VARIABLE];
  const distribution = distributionOf({ ...(tokenFile !== undefined && { tokenFile }), ...flags });
  if (flags.args !== undefined) throw usage('--args needs --task NAME');
  if (flags.out === undefined) throw usage('name the folder for the results: --out FOLDER');
  return {
    title: flags.preset ?? 'with your command',
    key: flags.preset ?? template,
    template,
    overwrites: false,
    mayEdit: async () => false,
    open: (signal) => openHost({ ...flags, signal, isWatch: true }, printNotice),
    async submit(client, { id, file: { path, mark, name }, out, outName, results, needsBackup, inherited }) {
      const argv = fillIn(template, path, join(out, fitOutName(outName, template)));
      const keepsNothing = flags.backup === false;
      const found = { path, mark, results, needsBackup, keepsNothing, inherited, outFolder: out };
      const command = { argv, cwd: out, found, preset, ...damage, ...distribution };
      return submit(client, command, id, { ...(await jobOptions(client, flags)), name: jobName(name) });
    },
  };
}

function templateOf(words: readonly string[], preset: string | undefined): readonly string[] {
  const own = withoutProgram(words, 'reelhost watch FOLDER --task NAME');
  if (preset !== undefined && own.length === 0) return findPreset(preset).argv;
  const has = (placeholder: string): boolean => own.some((word) => word.includes(placeholder));
  if (preset === undefined && has('{in}') && has('{out}')) return own;
  const example = '-- -i {in} -c:v libx265 {out}.mkv';
  throw usage(`give either --preset NAME (see: reelhost presets), --task NAME, or a command: ${example}`);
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

function taskFeed(task: string, flags: FeedFlags): Feed {
  const args = parseArguments(
    flags.args ?? (flags.out === undefined ? '{"file":"{in}"}' : '{"file":"{in}","out":"{out}"}'),
  );
  const hasOut = args.text.includes('{out}');
  if (!/\{(?:in|name)\}/.test(args.text)) throw usage(`--args must name the file: --args '{"file":"{in}"}'`);
  if (hasOut && flags.out === undefined) throw usage('{out} needs --out FOLDER');
  let isFirst = true;
  return {
    title: `task ${task}`,
    // Normalise the JSON, because different spacing in `--args` would otherwise process every file again.
    key: ['--task', task, JSON.stringify(args.value())],
    overwrites: hasOut,
    mayEdit: (client) => mayEdit(client, task, fieldsOf(args.value())['out']),
    async open(signal) {
      const client = await openTaskHost({ ...flags, signal, isWatch: true });
      if (!isFirst) return client;
      try {
        const facts = await lookUpTask(client, task);
        const { warning, isUnknown } = facts;
        if (isUnknown && flags.attached !== true) throw usage(warning ?? '');
        if (warning !== undefined) printNotice(`warning: ${warning}`);
        requireArguments(task, facts, args, '--args: ');
        await requireDemands(client, { task, uses: flags.uses }, facts.demands);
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
      const named = { ...(await jobOptions(client, flags)), name: jobName(file.name) };
      const options = { ...named, ...submitter(out || undefined) };
      return client.enqueue({ ...options, id, task, args: raw(text) });
    },
  };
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
