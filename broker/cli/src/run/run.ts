/**
 * Implements `reelhost run -- ffmpeg …`, which runs the command as a job that outlives the terminal. It shows the
 * progress, and exits with 0 once the output is written. Ctrl-C cancels the job, but closing the terminal does not.
 */

import { existsSync, statSync } from 'node:fs';
import { basename, isAbsolute } from 'node:path';
import { hasReachableChunks } from '@reelhost/daemon/encodes/chunk-notes';
import { removeChunks } from '@reelhost/daemon/encodes/kept-chunks';
import { LOCAL_RUN_TASK, removeLocalOrder } from '@reelhost/daemon/encodes/local-run';
import { isRecording } from '@reelhost/daemon/encodes/recordings';
import { bytesOf, MAX_FILE_NAME_BYTES } from '@reelhost/media/internal';
import { namesGpus } from '@reelhost/protocol/internal';
import type { BrokerClient, JobOutcome } from '@reelhost/sdk';
import { withJobHost } from '../client/caller/enclosing-job.js';
import { asCommandError } from '../client/connect/broker-access.js';
import { requireStateDir } from '../client/connect/connection.js';
import { keepHost, openHost, untilLost } from '../client/host/local-host.js';
import { clearFleetOf } from '../client/jobs/cancelled-encode.js';
import { checkCards } from '../client/jobs/job-cards.js';
import { type JobFlags, jobOptions } from '../client/jobs/job-options.js';
import { printPauseNotices } from '../client/jobs/pause-notice.js';
import { INTERRUPTED } from '../client/progress/job-progress.js';
import { awaitOwnJob, endWithFailure, enqueueOwnJob, type OwnJob } from '../client/steps/own-job.js';
import {
  asStepError,
  deliverResult,
  openJobHost,
  reportIfUnstored,
  startAfresh,
  stepOf,
  stepTerms,
} from '../client/steps/step-request.js';
import { type PathOptions, runningHost } from '../config/paths.js';
import { type PresetFlags, presetCommand, presetOrder } from '../config/presets.js';
import { currentFolder, requireUtf8Arguments } from '../config/utf8-names.js';
import { ffmpegWords, otherProgramProblem } from '../core/ffmpeg-words.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { ProgressLine } from '../terminal/progress-line.js';
import { print, printJson, printNotice } from '../terminal/terminal.js';
import { type Confinement, readConfinement, unconfinedWarning } from './confinement.js';
import { type DistributionFlags, distributionOf } from './distribution.js';
import { findDuplicateWithChunks, warnOfDuplicate } from './duplicates.js';
import { meantFfmpeg } from './environment.js';
import { followLog } from './ffmpeg-log.js';
import { awaitKeptRecording } from './kept-recording.js';
import { ffmpegExitCode, hadLog, kindOf, printOutcome, resultOf } from './outcome.js';
import { openPipes, type Pipes, refuseLostStreams, savePipedLists } from './pipes.js';
import { refusalOf } from './refusal.js';
import { hasSource, isQuiet, streamsOf } from './streams.js';
import { type Command, newJobId, writeOrder } from './submit.js';

/** The options of `run`. */
export interface RunOptions extends PathOptions, PresetFlags, JobFlags, DistributionFlags {
  readonly detach?: boolean;
  readonly unchecked?: boolean;
  /** Whether an existing output may be replaced. */
  readonly replace?: boolean;
  readonly json?: boolean;
  readonly step?: string;
}

/** @returns 0 when the output is there, ffmpeg's exit code when it failed, 1 for other failures, 130 after Ctrl-C */
export async function run(words: readonly string[], options: RunOptions): Promise<number> {
  const preset = presetOrder(options);
  const own = options.preset === undefined ? withoutProgram(words) : presetCommand(options.preset, words);
  const argv = options.replace === true ? ['-y', ...own] : own;
  if (own.length === 0) {
    throw new CommandError(ExitCode.usage, 'the command is missing: reelhost run -- ffmpeg -i in.mov out.mp4');
  }
  requireUtf8Arguments();
  const cwd = currentFolder();
  const last = own.at(-1) ?? '';
  if (hasSource(own) && existsSync(last) && statSync(last).isDirectory() && !own.includes('-f'))
    throw new CommandError(ExitCode.usage, `${last} is a folder; name a file in it`);
  const nameBytes = hasSource(own) && !own.includes('-f') ? bytesOf(basename(last)) : 0;
  if (nameBytes > MAX_FILE_NAME_BYTES && !last.includes('://'))
    throw new CommandError(
      ExitCode.usage,
      `the output's name has ${nameBytes} bytes; shorten it to ${MAX_FILE_NAME_BYTES}`,
    );
  const unread = hasSource(own) ? undefined : own.find((word) => existsSync(word));
  if (unread !== undefined) {
    const advice = 'name it with -i, or use a preset: reelhost run --preset web-1080p in.mov';
    throw new CommandError(ExitCode.usage, `ffmpeg would write to ${unread} and not read it; ${advice}`);
  }
  // Do not check the input with `--after`, because an earlier job may still create it, or with `--step`, because a
  // replayed step does not need it.
  const missing = (options.after ?? options.step) === undefined ? missingInput(own) : undefined;
  if (missing !== undefined) {
    const where = isAbsolute(missing) ? '' : ` in ${cwd}`;
    throw new CommandError(ExitCode.unexpected, `there is no file ${missing}${where}`);
  }
  refuseLostStreams(argv, options);
  const distribution = distributionOf(options);
  if (options.gateway !== undefined && Object.values(streamsOf(argv)).includes(true))
    throw new CommandError(ExitCode.usage, '--gateway cannot pass standard input or output; name files');
  if (process.env['FFREPORT'] && options.unchecked !== true)
    printNotice('reelhost: FFREPORT needs --unchecked and is ignored');
  if (options.unchecked === true && preset !== undefined) printNotice('--unchecked has no effect on a preset');
  else if (options.unchecked === true) {
    printNotice(
      'unchecked: this command runs as plain ffmpeg would, without sandbox. It can read and write all your files,',
    );
    printNotice('and an unfinished output stays. Do this only with media and a command that you trust.');
  }
  const ffmpeg = meantFfmpeg(words[0] ?? '');
  const unchecked = options.unchecked === true;
  const allowDamaged = preset === undefined ? options.allowDamaged : undefined;
  const command = { argv, cwd, unchecked, preset, allowDamaged, ffmpeg, ...distribution };
  // Validate the command here only with `--detach` or `--after`. Otherwise the executor validates it, and a refusal is
  // reported as a failed job.
  const isDeferred = options.detach === true || options.after !== undefined;
  const refusal = isDeferred ? await refusalOf(command) : undefined;
  if (refusal === undefined) return runJob(command, options);
  // Print what a failed job would have printed, so that scripts see the same although there is no job.
  if (options.json === true)
    printJson({
      schema: 'reelhost.run/1',
      /** Null if the command was refused before it became a job. */
      id: null,
      ...resultOf(refusal),
      sandbox: null,
    });
  else printOutcome('', refusal, { kind: kindOf(command), isLogShown: false, summary: 'none' });
  return ExitCode.unexpected;
}

async function runJob(command: Command, given: RunOptions): Promise<number> {
  const options = { ...given, wait: given.detach !== true };
  const step = stepOf(options);
  const isNested = step?.parent !== undefined;
  const isSilent = isQuiet(command.argv) && !process.stderr.isTTY;
  const note = isSilent ? () => undefined : printNotice;
  let client = await (isNested ? openJobHost(options) : openHost(options, note));
  const releaseHost = isNested ? () => undefined : keepHost(client, options, note);
  let job: OwnJob | undefined;
  let pipes: Pipes | undefined;
  let finishLog: (() => Promise<boolean>) | undefined;
  try {
    const stateDir = requireStateDir(client);
    const begun = options.after === undefined && !isNested ? await findDuplicateWithChunks(client, command) : undefined;
    const newId = newJobId();
    if (begun !== undefined) printNotice(`job ${begun.slice(0, 8)} is already running this command; following it`);
    else if (!isNested) await warnOfDuplicate(client, command);
    const work = [command.argv, command.cwd, command.unchecked, command.preset, command.chunkSec];
    // Add `allowDamaged` to the step's hashed `work` only if it is set, so that a step without it still matches the
    // hash that an earlier release has stored.
    if (command.allowDamaged === true) work.push(true);
    if (namesGpus(options.uses ?? {})) await checkCards(client);
    const terms = { ...(await jobOptions(client, options)), ...(step && stepTerms(step, work)) };
    const argv = await savePipedLists(command.argv, stateDir, newId);
    pipes = await openPipes(argv, stateDir, runningHost(options).socket);
    if (begun === undefined) {
      const request = await writeOrder(client, { ...command, argv, pipes: pipes.order }, newId, terms);
      job = await enqueueOwnJob(client, request, () => removeLocalOrder(stateDir, newId));
    } else job = { handle: client.attach(begun) };
    const id = job.handle.jobId;
    if (isNested && !job.isRecorded) await requireFfmpeg(options);
    let confinement = await reportConfinement(client, command);
    releaseHost();
    if (options.detach === true) {
      await printPauseNotices(client, { task: LOCAL_RUN_TASK, queue: terms.queue });
      if (options.json === true) printJson({ schema: 'reelhost.run/1', id, ...confinement });
      else print(id);
      return ExitCode.done;
    }
    const line = new ProgressLine(id.slice(0, 8), 'Ctrl-C cancels');
    // The output of a preset on a fleet holds no log of ffmpeg, but has warnings that must be shown.
    finishLog = followLog(stateDir, id, line, command.preset !== undefined && options.gateway === undefined);
    const showsProgress = !isSilent && (step === undefined || process.stderr.isTTY);
    // Cancel a job with pipes even when the system is shutting down. The job cannot continue without this process,
    // and ffmpeg would take the closed pipe for the normal end of its input.
    const wait = { abortsAtShutdown: pipes.order !== undefined, during: pipes.holdEndAfter };
    let outcome: JobOutcome | undefined;
    let isCancelled = false;
    for (;;) {
      // A step cannot outlive its host, so it starts no other.
      const host = isNested ? undefined : untilLost(client);
      const ended = Promise.race([job.handle.outcome, host?.lost ?? job.handle.outcome]).finally(host?.end);
      isCancelled = await awaitOwnJob(client, job, { ...wait, ended, line: showsProgress ? line : undefined });
      outcome = await ended;
      if (outcome !== undefined) break;
      line.clear();
      printNotice('lost the host; restarting it');
      await client.close();
      client = await openHost(options, printNotice).catch((error: unknown) => {
        printNotice(`the job was submitted and may still run; see: reelhost jobs ${id}`);
        throw error;
      });
      job = { handle: client.attach(id) };
      confinement = await reportConfinement(client, command, confinement);
    }
    // Remove the chunks here, because no executor cleans up after a job that was cancelled while it waited to restart.
    if (isCancelled && outcome.state === 'cancelled') {
      if (await hasReachableChunks(stateDir, id)) await removeChunks(stateDir, id);
      await clearFleetOf(client, stateDir, id);
    }
    if (!isCancelled && !(await pipes.drained()) && outcome.state === 'completed')
      throw new CommandError(
        ExitCode.unhealthy,
        'the encode is done, but its standard output did not reach this command; run it again',
      );
    const isUnfinished = outcome.state !== 'completed' && isRecording(pipes.order);
    if (isUnfinished) line.clear();
    const kept = isUnfinished ? await awaitKeptRecording(stateDir, id) : undefined;
    const isLogShown = await finishLog();
    line.clear();
    if (isNested && job.isRecorded && !isLogShown && hadLog(outcome, command))
      printNotice(
        `reelhost: step "${step.name}" has succeeded, but its log is no longer kept; ${await startAfresh(client, step.parent)}`,
      );
    // Check the sandbox again, because a paused host may have started its executor only after the first check.
    confinement = await reportConfinement(client, command, confinement);
    const kind = kindOf(command);
    const summary = isSilent ? 'none' : pipes.order?.stdout === undefined ? 'stdout' : 'stderr';
    if (options.json === true)
      await deliverResult(client, step, id, () =>
        printJson({ schema: 'reelhost.run/1', id, ...resultOf(outcome), ...confinement }),
      );
    else printOutcome(id, outcome, { kind, isLogShown, summary, isStep: step !== undefined, kept });
    if (options.json === true && kept !== undefined) printNotice(`reelhost: ${kept}`);
    if (outcome.state === 'completed') return ExitCode.done;
    if (isCancelled) return INTERRUPTED;
    const isHostFault = outcome.error.type.endsWith('_unavailable');
    const ownCode = kind === 'preset' ? null : ffmpegExitCode(outcome);
    return endWithFailure(step, job, outcome.error, isHostFault ? ExitCode.unhealthy : ownCode);
  } catch (error) {
    await job?.signals?.release();
    await reportIfUnstored(client, step, error);
    throw asCommandError(await asStepError(client, step, { ...command, task: LOCAL_RUN_TASK, variables: [] }, error));
  } finally {
    releaseHost();
    pipes?.close();
    await finishLog?.().catch(() => undefined);
    await client.close();
  }
}

/**
 * Checks that the host can run ffmpeg. For a step, call this only after the submission has shown that the step is not
 * replayed, because a replay needs no executor.
 * @throws CommandError
 */
async function requireFfmpeg(options: PathOptions): Promise<void> {
  const client = await openHost({ ...withJobHost(options), attached: true }, () => undefined);
  await client.close();
}

/**
 * Reads the sandbox state, and warns once if there is no sandbox, even at a quiet log level. `--unchecked` has a
 * warning of its own.
 */
async function reportConfinement(client: BrokerClient, command: Command, known?: Confinement): Promise<Confinement> {
  if (kindOf(command) === 'unchecked') return { sandbox: 'none', unconfined: '--unchecked' };
  if (known?.unconfined !== undefined) return known;
  const now = await readConfinement(client);
  if (now.unconfined !== undefined) printNotice(unconfinedWarning(now.unconfined));
  return now.sandbox === null ? (known ?? now) : now;
}

/** Returns the first input file that does not exist. Devices, URLs and patterns are left for ffmpeg to check. */
function missingInput(argv: readonly string[]): string | undefined {
  const names = argv.flatMap((word, at) => (word === '-i' ? [{ at, name: argv[at + 1] ?? '' }] : []));
  const isPlain = ({ at, name }: { at: number; name: string }): boolean =>
    !argv.slice(argv.lastIndexOf('-i', at - 1) + 1, at).includes('-f') && !/[%*?[\]{}:]|^-?$/.test(name);
  return names.find((input) => isPlain(input) && !existsSync(input.name))?.name;
}

/** Removes the optional first word `ffmpeg`. @throws CommandError if the first word names another program */
function withoutProgram(words: readonly string[]): string[] {
  const problem = otherProgramProblem(words);
  if (problem !== undefined) throw new CommandError(ExitCode.usage, problem);
  return ffmpegWords(words);
}
