/**
 * Runs an ffmpeg command that a local user typed, on that user's own files.
 *
 * Only this task may name files outside a session. It takes the command from the job's order, a file that only this
 * user can write (@reelhost/daemon/encodes/local-run). The job's arguments are never read, because any client of the broker can
 * choose them. The ops of sessions cannot reach this code.
 *
 * A job reads its order, waits until its disks respond (job-disks.ts), gives its files safe names (names.ts) and
 * validates the command. ffmpeg then runs in a hidden work folder beside the output, with read-only inputs. Finally
 * each output gets its final name (job-outputs.ts), and the work folder is removed. An interrupted job starts again,
 * unless its outputs were complete. A recording keeps its unfinished outputs (recording.ts).
 */

import { existsSync, mkdtempSync, readFileSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { sweepChunks } from '@reelhost/daemon/encodes/kept-chunks';
import { isStdin, jobFile, readFinished, readLocalOrder } from '@reelhost/daemon/encodes/local-run';
import { noteOutputMarks } from '@reelhost/daemon/encodes/output-marks';
import { isRecording, keepRecording, recordingNotice } from '@reelhost/daemon/encodes/recordings';
import {
  abandonWorkFolder,
  noteWorkFolder,
  sweepWorkFolders,
  workFolderName,
} from '@reelhost/daemon/encodes/work-folders';
import { removeTree } from '@reelhost/daemon/fs/folder-tree';
import { flushFileSystems, watchChanges } from '@reelhost/daemon/fs/program-output';
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { runScript } from '@reelhost/daemon/platform/fixed-script';
import { type JsonObject, TaskError } from '@reelhost/sdk';
import type { OpRun } from '@reelhost/session-ops/ops/op';
import { PeakMemory } from '@reelhost/session-ops/process/memory-sampler';
import type { LocalContext } from '@reelhost/session-ops/serve';
import { folderFiles } from '@reelhost/session-ops/session/folder-files';
import { judgeArgv } from './argv-judge.js';
import { Coordinator, refuseStaleStep } from './chunked/coordinator.js';
import { onThisHost } from './chunked/host-runner.js';
import { EXIT_OPTIONS } from './core/argv/command-line.js';
import { releaseOf } from './core/argv/version.js';
import { isDiskFull } from './core/disk-full.js';
import { CommandLog, openOutput } from './local/command-log.js';
import { areComplete, giveNames } from './local/delivery.js';
import { FoundInput } from './local/found-input.js';
import { deliver, listed } from './local/job-outputs.js';
import { JobTurns } from './local/job-turns.js';
import { realPath } from './local/local-names.js';
import { waitForNamedPaths } from './local/named-paths.js';
import { renameFiles, withTypedNames } from './local/names.js';
import { requireOutFolder } from './local/out-folder.js';
import { type LocalJob, type PreparedCommand, runAsTyped, runOwnCommand } from './local/own-command.js';
import { type PresetEnd, runPreset } from './local/preset-run.js';
import { recordingOf } from './local/recording.js';
import {
  failure,
  guardedOutputs,
  otherProgram,
  refusal,
  refuseReplacedInputs,
  refuseTakenOutputs,
} from './local/refusals.js';
import { noteInputs, noteUncheckedInputs } from './local/step-inputs.js';
import { existing, linkFiles, placeInputs, prepareFolder } from './local/work-folder.js';
import type { MediaServices } from './ops/services.js';
import type { ShownFile } from './sandbox/sandbox.js';

const turns = new JobTurns();
/** The peak memory of each running job, by id, so that the parts of a chunked encode count towards it. */
const peaks = new Map<string, PeakMemory>();

/**
 * Runs the order of a local job.
 * @returns the outputs with their sizes, notices, and the end of the log
 * @throws TaskError not_local, argv_not_allowed, ffmpeg_failed and others
 */
export async function runLocally(context: LocalContext, services: MediaServices): Promise<JsonObject> {
  const stateDir = stateDirOf(context.terms);
  const order = stateDir === undefined ? null : readLocalOrder(stateDir, context.jobId);
  if (order === null || stateDir === undefined) {
    throw new TaskError('not_local', 'only the user of this executor can submit this task, with "reelhost run"');
  }
  const run = (): Promise<JsonObject> => {
    const peak = new PeakMemory(stateDir, context.jobId, order.step && peaks.get(order.step.of));
    const job = { order, stateDir, context, services, output: openOutput(stateDir, context), peak };
    peaks.set(context.jobId, peak);
    return runJob(job).finally(() => peaks.delete(context.jobId));
  };
  return await turns.run(context.jobId, run).catch((error: unknown) => {
    const notice = recordingNotice(stateDir, context.jobId);
    if (notice !== undefined && error instanceof Error) error.message += `; ${notice}`;
    throw error;
  });
}

function runJob(job: LocalJob): Promise<JsonObject> {
  const coordinator = new Coordinator(job);
  return coordinator.around(async () => {
    const result = await runOrder(coordinator);
    const outputs = (result['outputs'] ?? []) as { path: string }[];
    if (job.order.found !== undefined && job.order.step === undefined)
      noteOutputMarks(job.stateDir, job.context.jobId, outputs);
    return result;
  });
}

async function runOrder(coordinator: Coordinator): Promise<JsonObject> {
  const { job, disks } = coordinator;
  const { order, stateDir, context, services } = job;
  // Run only one cleanup of abandoned work folders at a time, because a cleanup that is still removing this job's old
  // folder would also remove its new one.
  await turns.run('sweep', () => sweepWorkFolders(stateDir));
  if (order.clears !== undefined && order.gateway !== undefined) {
    const { clears, gateway } = order;
    const { clearFleet } = await import('./chunked/fleet-run.js');
    // `clears` is the id of a cancelled job. Remove what it left at the gateway, unless a retry is under way, which
    // cleans up by itself. A retry that starts during the removal waits, or it would lose its new gateway jobs.
    if (await coordinator.steps.hasEnded(clears)) await turns.run(clears, () => clearFleet(job, gateway, clears));
    return {};
  }
  if (order.preset === undefined && (order.unchecked || onlyPrintsInformation(order.argv))) {
    if (order.unchecked && typeof order.chunkSec === 'number')
      coordinator.inOnePiece('--unchecked runs the command as typed');
    await disks.wait([order.cwd]);
    await noteUncheckedInputs(job, disks);
    const isChanged = watchChanges();
    const { report, ...end } = await runAsTyped(job);
    if (end.exitCode !== 0) throw failure(end.exitCode, end.stderrTail);
    // Flush whole file systems, because without the validator the command's outputs are unknown.
    if (!onlyPrintsInformation(order.argv))
      await flushFileSystems(order.cwd, order.argv, undefined, runScript, isChanged);
    return { ...end, ...coordinator.withNotices(report), outputs: [] };
  }
  if (order.step === undefined) await sweepChunks(stateDir);
  else await disks.add([order.step.input]);
  await waitForNamedPaths(withStdinFile(job), order.cwd, services.programs.version, disks);
  refuseStaleStep(job);
  const finished = readFinished(stateDir, context.jobId);
  if (await areComplete(finished)) {
    const saved = jobFile(stateDir, context.jobId, 'report');
    const report = existsSync(saved) ? (JSON.parse(readFileSync(saved, 'utf8')) as JsonObject) : {};
    return { ...report, ...listed(await giveNames(finished)), exitCode: 0, stderrTail: '', durationMs: 0 };
  }
  const scratch = mkdtempSync(join(services.environment['HOME'] ?? tmpdir(), 'lists-'));
  let input: FoundInput | undefined;
  try {
    input = order.found && new FoundInput(order.found);
    return await runRenamed(coordinator, scratch, () => input?.check());
  } finally {
    input?.close();
    await removeTree(scratch);
  }
}

/**
 * Whether the command only prints information and opens no media, like `-version` or `-h encoder=libx264`. `-sources`
 * and `-sinks` are excluded, because they open devices.
 */
function onlyPrintsInformation(argv: readonly string[]): boolean {
  const isLevel = (word: string | undefined): boolean => word === '-v' || word === '-loglevel';
  const words = argv.filter((word, at) => word !== '-hide_banner' && !isLevel(word) && !isLevel(argv[at - 1]));
  const name = /^-(?!sources|sinks)(\S+)(?: \w[\w=-]*)?$/.exec(words.join(' '))?.[1];
  return EXIT_OPTIONS.has(name ?? '');
}

/**
 * If standard input is redirected from a file (`< in.mp4`), returns the argv with that file's path as the input, so
 * that ffmpeg can seek in it as it could in a shell. This applies to /dev/stdin, and from ffmpeg 6 on also to `-`.
 */
function withStdinFile({ order: { argv, pipes }, services }: LocalJob): string[] {
  const [major = 6] = releaseOf(services.programs.version) ?? [];
  const seeks = (name: string): boolean => isStdin(name) && !name.startsWith('pipe:') && (name !== '-' || major >= 6);
  return argv.map((word, at) => (argv[at - 1] === '-i' && seeks(word) ? (pipes?.stdinFile ?? word) : word));
}

async function runRenamed(coordinator: Coordinator, scratch: string, checkInput: () => void): Promise<JsonObject> {
  const { job, disks } = coordinator;
  const { order, stateDir, context, services } = job;
  const { found, preset } = order;
  const { version } = services.programs;
  const renamed = renameFiles(withStdinFile(job), order.cwd, scratch, version);
  const { argv, names } = renamed;
  const local = found === undefined && preset === undefined ? 'typed' : 'found';
  const verdict = await judgeArgv({ tool: 'ffmpeg', argv, session: names, version, local }, context.signal);
  if (verdict.verdict === 'deny') throw refusal(verdict, renamed);
  // Include every output in the later checks for a hung disk, even one that no argument names, such as a two-pass log.
  const outputs = verdict.outputs.map((name) => realPath(names, name));
  disks.include(outputs);
  refuseReplacedInputs(guardedOutputs(verdict.model, names), verdict, names);
  const isDry = preset?.dryRun === true;
  if (found === undefined && !isDry) refuseTakenOutputs(verdict.model, names);

  requireOutFolder(order, isDry ? [] : outputs);
  // Put the work folder beside the main output, so that its delivery needs no copy.
  const [main] = [...guardedOutputs(verdict.model, names), ...outputs.slice(-1)];
  const beside = main === undefined || isDry ? services.environment['HOME'] : existing(dirname(main));
  const folder = join(beside ?? order.cwd, workFolderName(context.jobId));
  const recording =
    isRecording(order.pipes) && main !== undefined ? recordingOf(context.jobId, names, outputs) : undefined;
  const removeFolder = async (): Promise<boolean> => {
    if (recording && !(await keepRecording(stateDir, context.jobId, folder, recording))) return false;
    return await removeTree(folder).then(
      () => true,
      () => false,
    );
  };
  const forget = await turns.run('sweep', async () => noteWorkFolder(stateDir, context.jobId, folder, recording));
  try {
    // Remove any work folder that an interrupted run of this job has left. The general cleanup misses such a folder if
    // the record of its path is gone.
    await removeFolder();
    const shown = prepareFolder(folder, verdict, names, stateDir);
    const links = await placeInputs({ folder, verdict, names, shown }, services.sandbox, scratch);
    // Strip the path of the folder of input links from the log, so that the log names the inputs as the user did.
    if (links !== undefined) renamed.typed.set(`${links}/`, '');
    checkInput();
    const run = { ...runIn(folder, coordinator, links, shown), keepsFiles: recording !== undefined };
    const command = { verdict, renamed, shown, links, run };
    noteInputs(job, command, scratch);
    const end = await encode(coordinator, command, checkInput);
    const stderrTail = withTypedNames(end.stderrTail, renamed);
    if (end.exitCode !== 0) {
      if (!isDiskFull(end.exitCode, stderrTail)) throw failure(end.exitCode, stderrTail, order.argv);
      throw new TaskError('disk_full', `no space is left on the disk of ${dirname(folder)}`);
    }
    return {
      ...(await deliver(job, command, coordinator.withNotices(end.report))),
      exitCode: 0,
      stderrTail,
      durationMs: end.durationMs,
    };
  } finally {
    if ((await disks.canCleanUp(dirname(folder))) && (await removeFolder())) forget();
    else abandonWorkFolder(stateDir, context.jobId);
  }
}

/** Encodes on the fleet, in chunks or in one piece, and leaves the outputs in the work folder. */
async function encode(coordinator: Coordinator, command: PreparedCommand, checkInput: () => void): Promise<PresetEnd> {
  const { job } = coordinator;
  const { gateway, preset } = job.order;
  if (gateway !== undefined) {
    const { runOnFleet } = await import('./chunked/fleet-run.js');
    return runOnFleet({ coordinator, command, gateway, checkInput, runHere: runJob });
  }
  const { verdict, renamed, shown, links, run } = command;
  const chunks = onThisHost(coordinator, command, checkInput);
  const files = { names: renamed.names, input: verdict.inputs[0] ?? '', output: verdict.outputs[0] ?? '', shown };
  if (preset !== undefined) {
    const log = new CommandLog(job.output, renamed.typed);
    return await runPreset({ preset, ...files, links, run, checkInput, chunks, log });
  }
  return await chunks.encode(
    { argv: job.order.argv },
    {
      run: () => runOwnCommand(job, command),
      async validate({ log, ...end }) {
        coordinator.log(log);
        return { ...end, report: { notices: otherProgram(job.order, job.services.programs) } };
      },
    },
  );
}

/**
 * Returns the context in which a local job's programs run. A session's size limits do not apply to the user's own disk,
 * but the host's reserve stays free.
 */
function runIn(
  folder: string,
  { job: { order, stateDir, context, services, peak }, disks, memoryWait }: Coordinator,
  links: string | undefined,
  shown: readonly ShownFile[],
): OpRun<MediaServices> {
  const isSameDisk = statSync(folder).dev === statSync(stateDir).dev;
  const hostReserveBytes = isSameDisk ? context.terms.hostReserveBytes : 0;
  const endless = { maxOutputBytes: Number.POSITIVE_INFINITY, sessionQuotaBytes: Number.POSITIVE_INFINITY };
  // Extend `prepare` to recreate the links to the inputs, because the system may have cleaned them out of the temporary
  // folder.
  const prepare: MediaServices['prepare'] = async () => {
    const fault = await services.prepare?.();
    const isSameHome = links?.startsWith(`${services.environment['HOME']}/`) === true;
    if (fault === undefined && isSameHome && !existsSync(links)) linkFiles(links, shown);
    return fault;
  };
  // Do not kill and restart a job with a pipe when memory runs out, because a pipe's data cannot be sent again, and may
  // be an endless recording.
  const contention = order.pipes === undefined ? services.contention : undefined;
  const competingJob = { jobId: context.jobId, restart: memoryWait };
  const own = { ...services, ...endless, prepare, contention, competingJob };
  return {
    files: folderFiles(folder, { ...own, hostReserveBytes }),
    sessionDir: folder,
    maxOutputBytes: Number.POSITIVE_INFINITY,
    hostReserveBytes,
    cache: services.sourceCache?.(context.terms),
    signal: context.signal,
    timeLimitMs: Number.POSITIVE_INFINITY,
    progress: context.progress,
    peak,
    waitForDisks: () => disks.wait(),
    // If the work folder is not on the state directory's disk, only its number of files is limited. So skip the
    // periodic size check until a child process counts too many files, because that disk may hang at any moment.
    mayExceedBounds: async () => isSameDisk || (await disks.hasMoreEntries(folder, services.sessionMaxFiles)),
    services: own,
  };
}
