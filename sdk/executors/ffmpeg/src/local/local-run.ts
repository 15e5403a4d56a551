/**
 * Runs an ffmpeg command that the person at this computer typed, on that person's own files.
 *
 * Only here may a command name files outside a session. What allows it is the order: a file that this user alone can
 * write (@reelhost/daemon/local-run). The arguments of the job are never read, because whoever may use the broker's
 * socket can choose them. Ops of sessions do not pass here, and this file is not in their table.
 *
 * Order of events: order → safe names → validator → hidden folder beside the output → ffmpeg, with the inputs shown
 * read-only → each output gets its final name (delivery.ts) → the folder is removed. A job that was interrupted begins
 * again, unless its outputs were complete.
 */
import {
  chmodSync,
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  realpathSync,
  statSync,
  symlinkSync,
} from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, isAbsolute, join } from 'node:path';
import { removeTree, walkTree } from '@reelhost/daemon/folder-tree';
import { lastErrorLine } from '@reelhost/daemon/last-error-line';
import {
  type FinishedFile,
  type FoundFile,
  fileMark,
  type LocalRunOrder,
  noteFinished,
  noteWorkFolder,
  readFinished,
  readLocalOrder,
  sweepWorkFolders,
  workFolderName,
} from '@reelhost/daemon/local-run';
import { type JsonObject, TaskError } from '@reelhost/sdk';
import { abortReason, type OpRun } from '@reelhost/session-ops/ops/op';
import { type ChildRequest, runChild } from '@reelhost/session-ops/process/child';
import { yieldSessions, yieldToOthers } from '@reelhost/session-ops/process/kernel-limits';
import type { LocalContext } from '@reelhost/session-ops/serve';
import { folderFiles } from '@reelhost/session-ops/session/folder-files';
import { judgeArgv } from '../argv-judge.js';
import type { ArgvAllowance } from '../core/argv/check.js';
import { parentOf } from '../core/argv/path-rules.js';
import { isDiskFull } from '../core/disk-full.js';
import { devicesFor } from '../ops/gpu-access.js';
import { execute, followFfmpeg } from '../ops/media-ops.js';
import type { MediaServices } from '../ops/services.js';
import { type PresetEnd, runPreset } from '../preset/preset-run.js';
import type { ShownFile } from '../sandbox/sandbox.js';
import { areComplete, bringBeside, giveName } from './delivery.js';
import { type LocalNames, realPath } from './local-names.js';
import { type RenamedArgv, renameFiles } from './names.js';

/** From this number on the folder of a picture sequence is shown instead of each picture, which would be slow. */
const MANY_FILES = 32;
/** What ffmpeg and its encoders add to the prefix of the logs of two passes. */
const PASS_LOG = /^(?:-\d+)?\.log(?:\.mbtree|\.cutree)?$/;
/** The broker's time limit counts: it waits while the work is held. */
const NO_LIMIT = 0;
/** End of the log that a failure carries; an error may have 16 KiB of details. */
const LOG_CHARACTERS = 4_000;

/** @returns outputs with their size, and the end of the log @throws TaskError not_local, argv_not_allowed, ffmpeg_failed … */
export async function runLocally(context: LocalContext, services: MediaServices): Promise<JsonObject> {
  const { sessionsDir } = context.terms;
  const order = sessionsDir === undefined ? null : readLocalOrder(dirname(sessionsDir), context.jobId);
  if (order === null || sessionsDir === undefined) {
    throw new TaskError('not_local', 'this job was not ordered by the user of this executor, with "reelhost run"');
  }
  if (order.unchecked && order.preset === undefined) return runAsTyped(order, context, services);
  const stateDir = dirname(sessionsDir);
  const finished = readFinished(stateDir, context.jobId);
  if (await areComplete(finished)) {
    return { exitCode: 0, outputs: await giveNames(finished), stderrTail: '', durationMs: 0 };
  }
  const lists = mkdtempSync(join(services.environment['HOME'] ?? tmpdir(), 'lists-'));
  try {
    return await runRenamed(order, renameFiles(order.argv, order.cwd, lists), stateDir, context, services);
  } finally {
    await removeTree(lists);
  }
}

function missingText(name: string, renamed: RenamedArgv, cwd: string): string {
  const typed = withTypedNames(name, renamed);
  if (existsSync(realPath(renamed.names, name))) return `you may not read ${typed}`;
  return `there is no file ${typed}${isAbsolute(typed) ? '' : ` in ${cwd}`}`;
}

async function runRenamed(
  order: LocalRunOrder,
  renamed: RenamedArgv,
  stateDir: string,
  context: LocalContext,
  services: MediaServices,
): Promise<JsonObject> {
  const { names } = renamed;
  const { version } = services.programs;
  const judged = order.found && standingOf(order.found);
  const verdict = await judgeArgv({ tool: 'ffmpeg', argv: renamed.argv, session: names, version }, context.signal);
  if (verdict.verdict === 'deny') {
    const { rule, argument } = verdict;
    if (rule === 'path.missing') {
      const missing = /"([^"]*)" does not exist/.exec(verdict.message)?.[1] ?? argument;
      throw new TaskError('input_missing', missingText(missing, renamed, order.cwd));
    }
    // The validator speaks to engines, and a person knows no session.
    const text =
      rule === 'path.scheme'
        ? 'URLs and protocols are not allowed; download the film first, and name the file'
        : verdict.message.replaceAll(' of the session', '').replace(/^argv\[\d+\] | \(rule [\w.-]+\)$/g, '');
    const message = withTypedNames(text, renamed);
    throw new TaskError('argv_not_allowed', message, { details: { rule } });
  }
  const { found, preset } = order;
  const devices = devicesFor(verdict.model, services.gpu, true);
  const replaces = verdict.model.global.some(({ name }) => name === 'y');
  const asks = found === undefined && !replaces && !preset?.dryRun;
  const taken = verdict.outputs.map((name) => realPath(names, name)).find((path) => asks && existsSync(path));
  if (taken !== undefined) throw new TaskError('output_exists', `${taken} exists already; add -y to replace it`);

  const [first] = verdict.outputs;
  const beside =
    first === undefined || preset?.dryRun ? services.environment['HOME'] : existing(dirname(realPath(names, first)));
  const folder = join(beside ?? order.cwd, workFolderName(context.jobId));
  const mark = context.jobId.slice(0, 8);
  await sweepWorkFolders(stateDir);
  const finished: FinishedFile[] = [];
  const forget = noteWorkFolder(stateDir, context.jobId, folder);
  try {
    makeFolder(folder, verdict);
    const shown = shownFiles(verdict, names);
    // Whoever may write in a watched folder could otherwise put a link to a private film there, or above it.
    const checkInput = (): void => {
      if (found !== undefined && (judged === undefined || standingOf(found) !== judged)) {
        throw new TaskError('input_changed', `${found.path} is not the file any more that was found`);
      }
    };
    checkInput();
    if (!services.sandbox.showsFiles) for (const file of shown) linkFile(folder, file);
    const run = runIn(folder, stateDir, context, services);
    const runOwn = async (): Promise<PresetEnd> => {
      const log = followFfmpeg(renamed.argv, verdict.expectedDurationUs, run);
      const rebuilt = verdict.rebuild({ progress: true, vaapiDevice: devices?.vaapiDevice });
      const end = await execute('ffmpeg', rebuilt, NO_LIMIT, run, log, { files: shown, devices });
      return { ...end, stderrTail: log.end(end.exitCode), report: {} };
    };
    const files = { names, input: verdict.inputs[0] ?? '', output: first ?? '', shown };
    const end = await (preset === undefined ? runOwn() : runPreset({ preset, ...files, run, checkInput }));
    const stderrTail = withTypedNames(end.stderrTail, renamed);
    if (end.exitCode !== 0) {
      if (!isDiskFull(end.exitCode, stderrTail)) throw failure(end.exitCode, stderrTail);
      throw new TaskError('disk_full', `no room is left on the disk of ${dirname(folder)}`);
    }
    const made = await madeFiles(folder, shown);
    for (const [at, name] of made.entries()) {
      // A name that ffmpeg made from a pattern replaces an older file, as it does without us.
      const to = realPath(names, name);
      const isOwn = found?.results.includes(fileMark(to) ?? '') ?? !verdict.outputs.includes(name);
      const terms = {
        replaces: replaces || isOwn,
        mode: 0o666 & ~order.umask,
        mark: at === 0 ? mark : `${mark}-${at}`,
      };
      finished.push(await bringBeside(join(folder, name), to, terms));
    }
    noteFinished(stateDir, context.jobId, finished);
    const outputs = await giveNames(finished);
    return { exitCode: 0, outputs, stderrTail, durationMs: end.durationMs, ...end.report };
  } finally {
    for (const { beside } of finished) await rm(beside, { force: true });
    await removeTree(folder).then(forget, () => undefined);
  }
}

/** Tells a found file from all others: size and time can be set, these two cannot. Undefined if it is not there. */
function standingOf({ path, mark }: FoundFile): string | undefined {
  if (fileMark(path) !== mark || realpathSync(path) !== path) return undefined;
  const { ino, ctimeNs } = lstatSync(path, { bigint: true });
  return `${ino}:${ctimeNs}`;
}

async function giveNames(finished: readonly FinishedFile[]): Promise<{ path: string; bytes: number }[]> {
  const outputs: { path: string; bytes: number }[] = [];
  for (const file of finished) outputs.push({ path: await giveName(file), bytes: file.bytes });
  return outputs;
}

/** Runs a command as plain ffmpeg would: without validator, sandbox and hidden folder. The person has allowed it. */
async function runAsTyped(order: LocalRunOrder, context: LocalContext, services: MediaServices): Promise<JsonObject> {
  const { signal } = context;
  const run = { progress: context.progress, services, sessionDir: order.cwd };
  const log = followFfmpeg(order.argv, undefined, run);
  const child = {
    program: services.programs.ffmpeg,
    argv: ['-nostdin', '-hide_banner', '-progress', 'pipe:1', ...order.argv],
    cwd: order.cwd,
    env: services.environment,
    marker: services.nextMarker(),
    signal,
    onStdout: log.onStdout,
    onStderr: log.onStderr,
  };
  let endHold = (): void => undefined;
  const onStarted: ChildRequest['onStarted'] = (pid, _stop, tree) => {
    yieldToOthers(pid, services.priority);
    yieldSessions([pid], services.priority);
    endHold = services.hold.attend(tree, { ...run, timeLimitMs: Number.POSITIVE_INFINITY });
  };
  const end = await runChild({ ...child, onStarted }, services.guardian);
  endHold();
  if (end.kind === 'not_started') throw new TaskError('ffmpeg_unavailable', `ffmpeg cannot be started (${end.code})`);
  if (end.stopped !== null) throw abortReason(signal);
  const stderrTail = log.end(end.exitCode);
  if (end.exitCode !== 0) throw failure(end.exitCode, stderrTail);
  return { exitCode: 0, outputs: [], stderrTail, durationMs: end.durationMs };
}

function failure(exitCode: number, log: string): TaskError {
  const cause = lastErrorLine(log) ?? 'it said nothing';
  const details = { exitCode, stderrTail: log.slice(-LOG_CHARACTERS) };
  return new TaskError('ffmpeg_failed', `ffmpeg ended with exit code ${exitCode}: ${cause}`, { details });
}

/** The folder itself, or the nearest one above it: the others are made when the output is complete. */
function existing(folder: string): string {
  return existsSync(folder) ? folder : existing(dirname(folder));
}

/** ffmpeg makes no folders. */
function makeFolder(folder: string, { outputs, missingFolders }: ArgvAllowance): void {
  try {
    mkdirSync(folder, { mode: 0o700 });
    chmodSync(folder, 0o700);
    const parents = outputs.map(parentOf).filter((parent) => !parent.includes('%'));
    for (const name of [...missingFolders, ...parents]) mkdirSync(join(folder, name), { recursive: true });
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    throw new TaskError('output_folder', `cannot write in ${dirname(folder)} (${code})`, { cause: error });
  }
}

/** The files that the command reads, and no other. */
function shownFiles({ inputs, outputs, model }: ArgvAllowance, names: LocalNames): ShownFile[] {
  const byFolder = new Map<string, string[]>();
  for (const name of inputs) byFolder.set(parentOf(name), [...(byFolder.get(parentOf(name)) ?? []), name]);
  const wanted = [...byFolder].flatMap(([folder, files]) => {
    const isWritten = folder === '' || outputs.some((name) => name.startsWith(`${folder}/`));
    return files.length < MANY_FILES || isWritten ? files : [folder];
  });
  const isSecondPass = model.files.some(({ options }) =>
    options.some(({ name, words }) => (name === 'pass' ? words[1] === '2' : /(?:^|:)pass=2/.test(words[1] ?? ''))),
  );
  const logs = isSecondPass ? passLogs(outputs, names) : [];
  return [...wanted, ...logs].map((name) => ({ name, path: realpathSync(realPath(names, name)) }));
}

/** What the first of two passes has written, under the prefixes that the validator lists as outputs. */
function passLogs(outputs: readonly string[], names: LocalNames): string[] {
  return outputs.flatMap((prefix) => {
    const [folder, path] = [parentOf(prefix), realPath(names, prefix)];
    const isLog = (name: string): boolean =>
      name.startsWith(basename(path)) && PASS_LOG.test(name.slice(basename(path).length));
    const found = existsSync(dirname(path)) ? readdirSync(dirname(path)).filter(isLog) : [];
    return found.map((name) => (folder === '' ? name : `${folder}/${name}`));
  });
}

function linkFile(folder: string, { name, path }: ShownFile): void {
  mkdirSync(join(folder, parentOf(name)), { recursive: true });
  symlinkSync(path, join(folder, name));
}

/** The regular files that ffmpeg has written. The sandbox leaves an empty file for each file that it shows. */
async function madeFiles(folder: string, shown: readonly ShownFile[]): Promise<string[]> {
  const made: string[] = [];
  await walkTree(folder, { entries: Number.POSITIVE_INFINITY, depth: 64 }, ({ path, stats }) => {
    const name = Buffer.from(path, 'latin1').toString('utf8');
    const isShown = shown.some((file) => name === file.name || name.startsWith(`${file.name}/`));
    if (stats.isFile() && !isShown) made.push(name);
  });
  return made.sort();
}

/** The bounds of a gateway's session do not hold for the person's own disk. What the host needs stays free. */
function runIn(folder: string, stateDir: string, context: LocalContext, services: MediaServices): OpRun<MediaServices> {
  const isSameDisk = statSync(folder).dev === statSync(stateDir).dev;
  const hostReserveBytes = isSameDisk ? context.terms.hostReserveBytes : 0;
  const endless = { maxOutputBytes: Number.POSITIVE_INFINITY, sessionQuotaBytes: Number.POSITIVE_INFINITY };
  const own = { ...services, ...endless };
  return {
    files: folderFiles(folder, { ...own, hostReserveBytes }),
    sessionDir: folder,
    maxOutputBytes: Number.POSITIVE_INFINITY,
    hostReserveBytes,
    signal: context.signal,
    timeLimitMs: Number.POSITIVE_INFINITY,
    progress: context.progress,
    services: own,
  };
}

/** Longer names first: one may begin with another. */
function withTypedNames(text: string, { typed }: RenamedArgv): string {
  const names = [...typed].sort(([a], [b]) => b.length - a.length);
  return names.reduce((shown, [name, word]) => shown.replaceAll(name, word), text);
}
