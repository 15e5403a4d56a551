/**
 * Runs an ffmpeg command that the person at this computer typed, on that person's own files.
 *
 * Only here may a command name files outside a session. What allows it is the order: a file that this user alone can
 * write (@reelhost/daemon/local-run). The arguments of the job are never read, because whoever may use the broker's
 * socket can choose them. Ops of sessions do not pass here, and this file is not in their table.
 *
 * Order of events: order → its disks answer (job-disks.ts) → safe names → validator → hidden folder beside the output →
 * ffmpeg, with the inputs shown read-only → each output gets its final name (job-outputs.ts) → the folder is removed.
 * A job that was interrupted begins again, unless its outputs were complete.
 */

import { existsSync, mkdtempSync, readFileSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { removeTree } from '@reelhost/daemon/folder-tree';
import {
  abandonWorkFolder,
  flushFileSystems,
  noteOutputMarks,
  runScript,
  stateDirOf,
  watchChanges,
} from '@reelhost/daemon/internal';
import { sweepChunks } from '@reelhost/daemon/kept-chunks';
import {
  isStdin,
  jobFile,
  noteWorkFolder,
  readFinished,
  readLocalOrder,
  sweepWorkFolders,
  workFolderName,
} from '@reelhost/daemon/local-run';
import { type JsonObject, TaskError } from '@reelhost/sdk';
import type { OpRun } from '@reelhost/session-ops/ops/op';
import type { LocalContext } from '@reelhost/session-ops/serve';
import { folderFiles } from '@reelhost/session-ops/session/folder-files';
import { judgeArgv } from './argv-judge.js';
import { Coordinator, refuseStaleStep } from './chunked/coordinator.js';
import { onThisHost } from './chunked/host-runner.js';
import { EXIT_OPTIONS } from './core/argv/command-line.js';
import { releaseOf } from './core/argv/version.js';
import { isDiskFull } from './core/disk-full.js';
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
import {
  failure,
  guardedOutputs,
  otherProgram,
  refusal,
  refuseReplacedInputs,
  refuseTakenOutputs,
} from './local/refusals.js';
import { existing, linkFiles, placeInputs, prepareFolder } from './local/work-folder.js';
import type { MediaServices } from './ops/services.js';
import type { ShownFile } from './sandbox/sandbox.js';

const turns = new JobTurns();

/** @returns outputs with their size, notices, and the end of the log @throws TaskError not_local, argv_not_allowed, ffmpeg_failed … */
export async function runLocally(context: LocalContext, services: MediaServices): Promise<JsonObject> {
  const stateDir = stateDirOf(context.terms);
  const order = stateDir === undefined ? null : readLocalOrder(stateDir, context.jobId);
  if (order === null || stateDir === undefined) {
    throw new TaskError('not_local', 'only the user of this executor can submit this task, with "reelhost run"');
  }
  return await turns.run(context.jobId, () => runJob({ order, stateDir, context, services }));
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
  // One at a time: a sweep that is still removing this job's old folder would also remove the new one.
  await turns.run('sweep', () => sweepWorkFolders(stateDir));
  if (order.clears !== undefined && order.gateway !== undefined) {
    const { clears, gateway } = order;
    const { clearFleet } = await import('./chunked/fleet-run.js');
    // A retry clears its own leftovers. One that starts now waits for its turn, or it would lose its new jobs.
    if (await coordinator.steps.hasEnded(clears)) await turns.run(clears, () => clearFleet(job, gateway, clears));
    return {};
  }
  if (order.preset === undefined && (order.unchecked || onlyPrintsInformation(order.argv))) {
    if (order.unchecked && typeof order.chunkSec === 'number')
      coordinator.inOnePiece('--unchecked runs the command as typed');
    await disks.wait([order.cwd]);
    const isChanged = watchChanges();
    const { report, ...end } = await runAsTyped(job);
    if (end.exitCode !== 0) throw failure(end.exitCode, end.stderrTail);
    // Only the validator knows the outputs of a command.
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

/** `-version`, `-h encoder=libx264`: no media is opened. `-sources` and `-sinks` would open devices. */
function onlyPrintsInformation(argv: readonly string[]): boolean {
  const isLevel = (word: string | undefined): boolean => word === '-v' || word === '-loglevel';
  const words = argv.filter((word, at) => word !== '-hide_banner' && !isLevel(word) && !isLevel(argv[at - 1]));
  const name = /^-(?!sources|sinks)(\S+)(?: \w[\w=-]*)?$/.exec(words.join(' '))?.[1];
  return EXIT_OPTIONS.has(name ?? '');
}

/** With `< in.mp4`, ffmpeg can seek in /dev/stdin, and from release 6 on also in `-`. */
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
  // No argument names some of them, such as the log of a first pass.
  disks.include(verdict.outputs.map((name) => realPath(names, name)));
  refuseReplacedInputs(guardedOutputs(verdict.model, names), verdict, names);
  const isDry = preset?.dryRun === true;
  if (found === undefined && !isDry) refuseTakenOutputs(verdict.model, names);

  requireOutFolder(order);
  // Beside the main output, which then needs no copy.
  const [main] = [
    ...guardedOutputs(verdict.model, names),
    ...verdict.outputs.slice(-1).map((name) => realPath(names, name)),
  ];
  const beside = main === undefined || isDry ? services.environment['HOME'] : existing(dirname(main));
  const folder = join(beside ?? order.cwd, workFolderName(context.jobId));
  const forget = await turns.run('sweep', async () => noteWorkFolder(stateDir, context.jobId, folder));
  try {
    // An interrupted run of this job may have left it, and its note may be gone.
    await removeTree(folder).catch(() => undefined);
    const shown = prepareFolder(folder, verdict, names, stateDir);
    const links = await placeInputs({ folder, verdict, names, shown }, services.sandbox, scratch);
    // The log names the inputs as the user did.
    if (links !== undefined) renamed.typed.set(`${links}/`, '');
    checkInput();
    const command = { verdict, renamed, shown, links, run: runIn(folder, coordinator, links, shown) };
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
    if (await disks.canCleanUp(dirname(folder))) await removeTree(folder).then(forget, () => undefined);
    else abandonWorkFolder(stateDir, context.jobId);
  }
}

/** On the fleet, in chunks or in one piece. The outputs are in the work folder afterwards. */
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
  if (preset !== undefined) return await runPreset({ preset, ...files, links, run, checkInput, chunks });
  return await chunks.encode(
    { argv: job.order.argv },
    {
      run: () => runOwnCommand(job, command),
      async judge({ log, ...end }) {
        coordinator.log.write(Buffer.from(log));
        return { ...end, report: { notices: otherProgram(job.order, job.services.programs) } };
      },
    },
  );
}

/** The bounds of a gateway's session do not hold for the person's own disk. What the host needs stays free. */
function runIn(
  folder: string,
  { job: { order, stateDir, context, services }, disks, memoryWait }: Coordinator,
  links: string | undefined,
  shown: readonly ShownFile[],
): OpRun<MediaServices> {
  const isSameDisk = statSync(folder).dev === statSync(stateDir).dev;
  const hostReserveBytes = isSameDisk ? context.terms.hostReserveBytes : 0;
  const endless = { maxOutputBytes: Number.POSITIVE_INFINITY, sessionQuotaBytes: Number.POSITIVE_INFINITY };
  // The links to the inputs lie in the temporary folder too.
  const prepare: MediaServices['prepare'] = async () => {
    const fault = await services.prepare?.();
    const isSameHome = links?.startsWith(`${services.environment['HOME']}/`) === true;
    if (fault === undefined && isSameHome && !existsSync(links)) linkFiles(links, shown);
    return fault;
  };
  // A pipe cannot be replayed, and may carry an endless recording.
  const crowd = order.pipes === undefined ? services.crowd : undefined;
  const competingJob = { jobId: context.jobId, restart: memoryWait };
  const own = { ...services, ...endless, prepare, crowd, competingJob };
  return {
    files: folderFiles(folder, { ...own, hostReserveBytes }),
    sessionDir: folder,
    maxOutputBytes: Number.POSITIVE_INFINITY,
    hostReserveBytes,
    cache: services.sourceCache?.(context.terms),
    signal: context.signal,
    timeLimitMs: Number.POSITIVE_INFINITY,
    progress: context.progress,
    waitForDisks: () => disks.wait(),
    // Another disk may hang at any moment, and its only bound is the number of files.
    mayExceedBounds: async () => isSameDisk || (await disks.hasMoreEntries(folder, services.sessionMaxFiles)),
    services: own,
  };
}
