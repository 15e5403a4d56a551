/**
 * Runs a preset in the work folder of a local job: probe, plan, encode, verify. Every program passes the validator and
 * runs in the sandbox. The caller gives the output its final name only after this has returned.
 */

import { rename, rm } from 'node:fs/promises';
import { basename, extname, join } from 'node:path';
import type { PresetOrder } from '@reelhost/daemon/encodes/local-run';
import {
  type Ffprobe,
  inputFault,
  MediaError,
  type Notice,
  type Plan,
  type PlanRequest,
  type Probe,
  planPreset,
  probeCopiedAudio,
  probeMedia,
  probeOutput,
  verifyOutput,
} from '@reelhost/media';
import { type JsonObject, TaskError } from '@reelhost/sdk';
import { HeadBuffer } from '@reelhost/session-ops/core/output-tail';
import type { OpRun } from '@reelhost/session-ops/ops/op';
import { onlyHolds } from '@reelhost/session-ops/process/work-hold';
import { judgeArgv } from '../argv-judge.js';
import { type CommandModel, rebuildArgv } from '../core/argv/model.js';
import { isDiskFull } from '../core/disk-full.js';
import { followFfmpeg } from '../ops/media-ops.js';
import type { MediaServices } from '../ops/services.js';
import type { ShownFile } from '../sandbox/sandbox.js';
import type { CommandLog } from './command-log.js';
import { executeChecked, type FileCheck } from './disk-failures.js';
import { throwIfStoppedEarly } from './early-stop.js';
import { withLinkedInputs } from './linked-inputs.js';
import { type LocalNames, realPath } from './local-names.js';

/** A preset's job in its work folder. `input` and `output` are names in that folder. */
export interface PresetJob {
  readonly preset: PresetOrder;
  readonly names: LocalNames;
  readonly input: string;
  readonly output: string;
  readonly shown: readonly ShownFile[];
  readonly links: string | undefined;
  readonly run: OpRun<MediaServices>;
  /** Throws if the input was swapped. Called before each program, because each opens it anew. */
  checkInput(): void;
  readonly chunks: PresetChunks;
  /** Stores ffmpeg's log as the job's output. Undefined for a command that only probes the input. */
  readonly log: CommandLog | undefined;
}

/** Encodes in chunks if they are wanted and possible. Both methods take the files' real paths. */
export interface PresetChunks {
  encode(request: PlanRequest | { readonly argv: readonly string[] }, onePass: OnePass): Promise<PresetEnd>;
  /** Predicts the chunks of a dry run. @returns fields for its report */
  foretell(plan: Plan): Promise<JsonObject>;
}

/** The unchunked encode of a job. */
export interface OnePass {
  /** Encodes in the job's own slot. */
  run(): Promise<PresetEnd>;
  /**
   * Verifies and reports an encode that ran as a single part instead of through `run`, because the job had already
   * given up its slot. The output is in the work folder.
   */
  validate(encoded: Encoded): Promise<PresetEnd>;
}

/** How the encode ended. `report` goes into the job's result. */
export interface PresetEnd {
  readonly exitCode: number;
  readonly stderrTail: string;
  readonly durationMs: number;
  readonly report: JsonObject;
}

/**
 * Matches HLS and DASH outputs. They are not probed, because a playlist refers to other files, which the validator
 * would not let ffprobe open.
 */
const PLAYLIST = /\.(?:m3u8|mpd)$/i;
/** A preset's programs get no time limit from the executor, because the broker's time limit applies. */
const NO_LIMIT = 0;
const PROBE_TIMEOUT_SEC = 300;
/** How much of a program's output is read. */
const MAX_CAPTURE_BYTES = 4 << 20;
/** How much of the log an error carries. An error may have 16 KiB of details. */
const LOG_CHARACTERS = 4_000;

/** @throws TaskError with the code of a `MediaError` */
export async function runPreset(job: PresetJob): Promise<PresetEnd> {
  const { preset, names, input, output, run } = job;
  let stderrTail = '';
  try {
    const ffprobe = prober(job, 'input');
    const ffmpeg = async (argv: string[]): Promise<string> => (await prepare(argv, { ...job, log: undefined })).log;
    const probe = await probeMedia(input, ffprobe, basename(realPath(names, input)));
    const request: PlanRequest = {
      preset: preset.name,
      probe: await probeCopiedAudio(input, probe, preset.name, { ffprobe, ffmpeg }),
      capabilities: { ...run.services.capabilities, version: run.services.programs.version },
      input,
      output,
      allowDamaged: preset.allowDamaged === true,
      temporaryPrefix: 'reelhost-cover-',
    };
    const real = { ...request, input: realPath(names, input), output: realPath(names, output) };
    if (preset.dryRun === true) return await dryRun(real, job);
    const plan = planPreset(request);
    const validate: OnePass['validate'] = (encoded) => {
      stderrTail = encoded.stderrTail;
      return verified(plan, encoded, job);
    };
    return await job.chunks.encode(real, {
      run: async () => validate(await encodeAll(plan, job)),
      validate(encoded) {
        job.log?.feed(Buffer.from(`${encoded.log.trimEnd()}\n`));
        return validate(encoded);
      },
    });
  } catch (error) {
    if (!(error instanceof MediaError)) throw error;
    throw presetFailure(error, stderrTail);
  }
}

/** @throws MediaError */
async function verified(plan: Plan, { log, ...end }: Encoded, job: PresetJob): Promise<PresetEnd> {
  if (end.exitCode !== 0) {
    const fault = plan.allowDamaged || isDiskFull(end.exitCode, end.stderrTail) ? undefined : inputFault(plan, log);
    if (fault !== undefined) throw fault;
    return { ...end, report: {} };
  }
  const found = PLAYLIST.test(job.output) ? verifyLog(plan, log) : verifyOutput(plan, await probeWritten(job), log);
  return { ...end, report: reportOf([...plan.notices, ...found]) };
}

/** The error of a job whose preset rejects its input or output. */
export function presetFailure(error: MediaError, stderrTail: string): TaskError {
  const advice = error.isSalvageable ? '; --allow-damaged encodes what is readable' : '';
  const details = stderrTail === '' ? {} : { stderrTail: stderrTail.slice(-LOG_CHARACTERS) };
  return new TaskError(error.code, `${error.message}${advice}`, { details, cause: error });
}

/** Reports a dry run. It plans with the files' real paths, so that the printed commands also run outside the job. */
async function dryRun(request: PlanRequest, job: PresetJob): Promise<PresetEnd> {
  const paths = { input: request.input, output: request.output };
  const planned = planPreset(request);
  const chunks = await job.chunks.foretell(planned);
  const { argv, before, notices, expected } = planned;
  const plan = {
    ...paths,
    before: before.map((command) => command.argv),
    argv,
    streams: expected.streams.map(({ type, codec }) => ({ type, codec })),
    durationSec: expected.durationSec || null,
  };
  return { exitCode: 0, stderrTail: '', durationMs: 0, report: { ...reportOf(notices), plan, ...chunks } };
}

export function reportOf(notices: readonly Notice[]): { notices: JsonObject[] } {
  return { notices: notices.map(({ code, message }) => ({ code, message })) };
}

/** The result of an encode before its verification, which reads `log`. */
export type Encoded = Omit<PresetEnd, 'report'> & { readonly log: string };

async function encodeAll({ before, argv, expected }: Plan, job: PresetJob): Promise<Encoded> {
  for (const command of before) {
    const end = await prepare(command.argv, job);
    if (end.exitCode !== 0) return end;
  }
  const end = await encode(argv, expected.durationSec, job);
  for (const { file } of before) await rm(join(job.run.sessionDir, file), { force: true });
  return end;
}

/** Runs a preparatory ffmpeg command, whose progress is not reported as the job's progress. */
function prepare(argv: readonly string[], job: PresetJob): Promise<Encoded> {
  return encode(argv, 0, { ...job, run: { ...job.run, progress: onlyHolds(job.run.progress) } });
}

async function encode(argv: readonly string[], durationSec: number, job: PresetJob): Promise<Encoded> {
  // Validate the argv without -attach. The plan itself creates the attached files in the work folder, which the
  // validator does not inspect.
  const attaches = (word: string, at: number): boolean => word === '-attach' || argv[at - 1] === '-attach';
  const allowed = await allow(
    'ffmpeg',
    argv.filter((word, at) => !attaches(word, at)),
    job.names,
    job,
  );
  const rebuilt = rebuildArgv(allowed, { progress: true }).toSpliced(-1, 0, ...argv.filter(attaches));
  const follower = followFfmpeg(argv, durationSec * 1e6 || undefined, job.run);
  // Keep the start of the log too, because a flood of warnings can push the relevant line out of the tail.
  const head = new HeadBuffer(MAX_CAPTURE_BYTES);
  const onStderr: typeof follower.onStderr = (chunk) => {
    head.feed(chunk);
    job.log?.feed(chunk);
    follower.onStderr(chunk);
  };
  let hasProgress = false;
  const onStdout: typeof follower.onStdout = (chunk) => {
    hasProgress = true;
    follower.onStdout(chunk);
  };
  job.checkInput();
  const execute = executeChecked(fileCheck(allowed, job.input, job));
  const { exitCode, durationMs } = await execute(
    'ffmpeg',
    rebuilt,
    NO_LIMIT,
    job.run,
    { ...follower, onStdout, onStderr },
    { files: job.shown },
  ).finally(() => job.log?.end());
  if (!hasProgress) await throwIfStoppedEarly(argv, job.run.signal);
  const stderrTail = follower.end(exitCode);
  return { exitCode, durationMs, stderrTail, log: `${textOf(head)}\n${head.truncated ? stderrTail : ''}` };
}

function verifyLog(plan: Plan, log: string): Notice[] {
  const fault = inputFault(plan, log);
  if (fault !== undefined && !plan.allowDamaged) throw fault;
  return [
    ...(fault ? [fault] : []),
    { code: 'not_verified', message: 'the streams and duration of a playlist are not verified' },
  ];
}

/**
 * Probes the output under a plain name, because some names that are fine for an output, such as `50%[a].mp4`, are
 * patterns for an input.
 */
async function probeWritten(job: PresetJob): Promise<Probe> {
  const name = `.reelhost-output${extname(job.output)}`;
  const [written, plain] = [join(job.run.sessionDir, job.output), join(job.run.sessionDir, name)];
  await rename(written, plain);
  const probe = await probeOutput(name, prober(job, 'output'));
  await rename(plain, written);
  return probe;
}

function prober(job: PresetJob, file: 'input' | 'output'): Ffprobe {
  return async (argv) => {
    const allowed = await allow('ffprobe', argv, file === 'input' ? job.names : job.run.sessionDir, job);
    const [out, log] = [new HeadBuffer(MAX_CAPTURE_BYTES), new HeadBuffer(MAX_CAPTURE_BYTES)];
    const sinks = {
      onStdout: (chunk: Uint8Array) => out.feed(chunk),
      onStderr: (chunk: Uint8Array) => log.feed(chunk),
    };
    if (file === 'input') job.checkInput();
    const files = file === 'input' ? job.shown : [];
    const execute = executeChecked(fileCheck(allowed, job[file], job));
    const { exitCode } = await execute('ffprobe', rebuildArgv(allowed), PROBE_TIMEOUT_SEC, job.run, sinks, { files });
    return { exitCode, stdout: textOf(out), stderrTail: textOf(log) };
  };
}

/** @param read the job's input or output, whichever the command reads */
function fileCheck({ files }: CommandModel, read: string, { names, output, preset }: PresetJob): FileCheck {
  const nameOf: FileCheck['nameOf'] = (text) => {
    const file = files.find(({ name }) => name === text);
    return file === undefined ? text : realPath(names, file.role === 'input' ? read : output);
  };
  return { files, nameOf, allowDamaged: preset.allowDamaged };
}

async function allow(
  tool: 'ffmpeg' | 'ffprobe',
  argv: readonly string[],
  session: LocalNames | string,
  job: PresetJob,
): Promise<CommandModel> {
  const { version } = job.run.services.programs;
  const verdict = await judgeArgv({ tool, argv, session, version }, job.run.signal);
  // Use the folder of input links only for a command on the user's files. Files in the work folder have no links.
  const links = session === job.names ? job.links : undefined;
  if (verdict.verdict === 'allow') return withLinkedInputs(verdict.model, links, version);
  job.checkInput();
  throw new TaskError('argv_not_allowed', `the preset's ${tool} command is refused: ${verdict.message}`);
}

function textOf(buffer: HeadBuffer): string {
  return Buffer.from(buffer.bytes()).toString('utf8');
}
