/**
 * Stores the orders with which `reelhost run` passes a user's command to the ffmpeg executor.
 *
 * Such a command may name any file of that user, so it must never come from anybody else. The job itself therefore
 * carries no command. Its order is a file in the state directory, named after the job's id. A gateway cannot create
 * one, because the ops of its sessions write only in their own folders. Neither can another user who may open the
 * broker's socket. The broker removes the order with its job.
 */

import { type BigIntStats, existsSync, lstatSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { isForeign } from '@reelhost/protocol';
import { readOwnedFile } from '../fs/owned-file.js';
import { makePrivateFolder } from '../fs/private-folder.js';
import { writeWhole } from '../fs/whole-file.js';

export { LOCAL_RUN_TASK } from './local-run-task.js';
export { noteWorkFolder, sweepWorkFolders, workFolderName } from './work-folders.js';

/** The order of a job of `reelhost run` or `reelhost watch`: its ffmpeg command, and the context in which it runs. */
export interface LocalRunOrder {
  readonly schema: 'reelhost.run/1';
  /** The words after `ffmpeg`. */
  readonly argv: readonly string[];
  /** The absolute path of the folder against which relative paths are resolved. */
  readonly cwd: string;
  /** Whether the user gave `--unchecked`. The command then runs as typed, even if the validator would refuse it. */
  readonly unchecked: boolean;
  /** The person's umask, for the outputs. */
  readonly umask: number;
  /** Set if the input is a file that `reelhost watch` found, and not one that the user named. */
  readonly found?: FoundFile;
  /** Set if the executor plans the command from a preset. `argv` then only names the input and the output. */
  readonly preset?: PresetOrder | undefined;
  /**
   * Whether a read error in an input is tolerated, for a command that the user typed. A preset has its own option in
   * `preset`.
   */
  readonly allowDamaged?: boolean | undefined;
  /** The user's group, which `newgrp` may have changed. */
  readonly gid?: number | undefined;
  /** The part of the user's environment that ffmpeg gets. */
  readonly variables?: Readonly<Record<string, string>> | undefined;
  /**
   * The real path of the ffmpeg that the user's shell would run. The executor compares it with its own ffmpeg, and
   * never starts it.
   */
  readonly ffmpeg?: string | undefined;
  readonly pipes?: LocalPipes | undefined;
  /**
   * The length of a chunk in seconds. By default, only a preset with a long video as its input is encoded in chunks.
   */
  readonly chunkSec?: number | 'off' | undefined;
  readonly gateway?: GatewayOrder | undefined;
  /** What the parts of a chunked encode inherit from the job. */
  readonly terms?: StepTerms | undefined;
  /**
   * Set if this job is a part of a chunked encode. The part runs only while the encode still has its folder of chunks,
   * and the input still has the fingerprint `step.mark`.
   */
  readonly step?: StepOrder | undefined;
  /** The id of a cancelled job. If set, this job encodes nothing, and only removes what that job left at `gateway`. */
  readonly clears?: string | undefined;
}

/** Links a part to its chunked encode. In the names of this file, "step" means such a part. */
export interface StepOrder {
  readonly of: string;
  readonly input: string;
  readonly mark: string;
  /**
   * True if the encode would not retry this part after it is killed. If other programs have used up the memory, the
   * part may then wait for free memory and run again instead of failing.
   */
  readonly isLastTry?: boolean;
}

/** The gateway whose fleet runs the encode. */
export interface GatewayOrder {
  readonly url: string;
  /** Default: the job's own `token` file. */
  readonly tokenFile?: string | undefined;
  /** PEM certificates to trust. */
  readonly ca?: string | undefined;
  readonly org?: string | undefined;
}

/** The `enqueue` options that the parts of a chunked encode inherit from its job. */
export interface StepTerms {
  readonly priority?: number | undefined;
  readonly uses?: readonly string[] | Readonly<Record<string, number>> | undefined;
  readonly exclusive?: boolean | undefined;
  readonly timeoutMs?: number | undefined;
}

/**
 * The Unix sockets at which a waiting `reelhost run` serves its standard streams. `pid` and `mark` identify that
 * command's process.
 */
export interface LocalPipes {
  readonly stdin?: string;
  readonly stdout?: string;
  /** The regular file that standard input is redirected from. */
  readonly stdinFile?: string | undefined;
  readonly pid: number;
  readonly mark: string | null;
}

/** Whether ffmpeg takes this input name for standard input. */
export function isStdin(name: string): boolean {
  return ['-', 'pipe:', 'pipe:0', 'fd:', '/dev/stdin', '/dev/fd/0'].includes(name);
}

/** Whether ffmpeg takes this output name for standard output. */
export function isStdout(name: string): boolean {
  return ['-', 'pipe:', 'pipe:1', 'fd:', '/dev/stdout', '/dev/fd/1'].includes(name);
}

/** A preset, and how to apply it. */
export interface PresetOrder {
  readonly name: string;
  readonly dryRun?: boolean;
  readonly allowDamaged?: boolean;
}

/** A file of a watched folder. */
export interface FoundFile {
  readonly path: string;
  /** The file's {@link fileMark} when it was found. A file with another fingerprint, or a link, is not read. */
  readonly mark: string;
  /**
   * The fingerprints of the file's older results, which may be replaced. If any other file is in the way, the result
   * gets another name.
   */
  readonly results: readonly string[];
  /** `results` were made from another file that had this name, so the copy of whatever the job replaces is lasting. */
  readonly needsBackup?: boolean;
  /** The watch has `--no-backup`. */
  readonly keepsNothing?: boolean;
  /**
   * The fingerprints in `results` whose copies are lasting, even without `needsBackup`. These files are a playlist's
   * segments, left over from an earlier input that had the same name as this one.
   */
  readonly inherited?: readonly string[] | undefined;
  /** The watch's output folder; absolute. The job never creates it, and fails as `output_folder` while it is missing. */
  readonly outFolder?: string | undefined;
}

/** Returns a regular file's fingerprint, made of its size and modification time, or undefined for anything else. */
export function fileMark(path: string): string | undefined {
  const seen = lstatSync(path, { bigint: true, throwIfNoEntry: false });
  return seen?.isFile() === true ? markOf(seen) : undefined;
}

/** Like {@link fileMark}, for a file whose stats are known. */
export function markOf({ size, mtimeNs }: BigIntStats): string {
  return `${size}:${mtimeNs}`;
}

const FOLDER = 'orders';
/** The files that go with a job's order. `log` and `stdout` are those of earlier releases. */
const JOB_FILES = ['token', 'log', 'stdout', 'report', 'finished', 'steps', 'kept', 'inputs', 'json'] as const;
const JOB_ID = /^[0-9a-f]{32}$/;

/** Writes an order before its job is enqueued. @throws the error of the file system */
export function writeLocalOrder(stateDir: string, jobId: string, order: LocalRunOrder): void {
  openOrders(stateDir);
  // Replace an existing order, because two watches of one folder submit a file under the same job id.
  writeWhole(jobFile(stateDir, jobId, 'json'), JSON.stringify(order));
}

/** Creates the private folder of the orders. @returns its path */
export function openOrders(stateDir: string): string {
  makePrivateFolder(join(stateDir, FOLDER));
  return join(stateDir, FOLDER);
}

/** Returns the path of one of a job's files in the orders' folder. */
export function jobFile(
  stateDir: string,
  jobId: string,
  kind: (typeof JOB_FILES)[number] | 'marks' | `${number}.list`,
): string {
  return join(stateDir, FOLDER, `${jobId}.${kind}`);
}

/** Lists the orders' folder. A name is a job's id, a dot and a kind, but a folder of pipes has no kind. */
export function listJobFiles(stateDir: string): { path: string; id: string; kind: string }[] {
  const names = existsSync(join(stateDir, FOLDER)) ? readdirSync(join(stateDir, FOLDER)) : [];
  return names.map((name) => {
    const [id = '', ...rest] = name.split('.');
    return { path: join(stateDir, FOLDER, name), id, kind: rest.join('.') };
  });
}

/** Removes a job's order and the files beside it, except the outputs' fingerprints, which a watch may still need. */
export function removeLocalOrder(stateDir: string, jobId: string): void {
  const order = readLocalOrder(stateDir, jobId);
  const lists = order === null ? [] : pipedLists(order, stateDir, jobId);
  for (const path of [...lists, ...JOB_FILES.map((kind) => jobFile(stateDir, jobId, kind))])
    rmSync(path, { force: true });
}

/** Returns the ids of the parts that a chunked encode has submitted, in all its runs. */
export function listParts(stateDir: string, jobId: string): string[] {
  const list = jobFile(stateDir, jobId, 'steps');
  return existsSync(list) ? [...new Set(readFileSync(list, 'utf8').match(/^[0-9a-f]{32}$/gm))] : [];
}

/** Returns the stored copies of the concat lists that the job's command has read from pipes. */
export function pipedLists({ argv }: LocalRunOrder, stateDir: string, jobId: string): string[] {
  return argv.flatMap((word, at) =>
    word.endsWith(`/${jobId}.${at}.list`) ? jobFile(stateDir, jobId, `${at}.list`) : [],
  );
}

/** A complete output that is still under its hidden name `beside`, and is yet to be renamed to `to`. */
export interface FinishedFile {
  readonly beside: string;
  readonly to: string;
  /** The name to use if `to` is taken. */
  readonly instead: string;
  readonly replaces: boolean;
  /**
   * True if a playlist among a watch's results refers to this file. Its content must then end up at `to`, and not under
   * another name.
   */
  readonly isSegment?: boolean;
  /** The file's device and inode, which a rename keeps. A reboot may change the device. */
  readonly id: string;
  readonly bytes: number;
}

/** Durably records all outputs of a job. Call it before the first output is renamed to its final name. */
export function noteFinished(stateDir: string, jobId: string, files: readonly FinishedFile[]): void {
  writeWhole(jobFile(stateDir, jobId, 'finished'), JSON.stringify(files));
}

/** Returns the outputs that an earlier attempt of the job recorded with {@link noteFinished}. */
export function readFinished(stateDir: string, jobId: string): readonly FinishedFile[] {
  const path = jobFile(stateDir, jobId, 'finished');
  return existsSync(path) ? (JSON.parse(readOwnedFile(path)) as FinishedFile[]) : [];
}

/** The order of a job; null when this user has written none. */
export function readLocalOrder(stateDir: string, jobId: string): LocalRunOrder | null {
  const folder = join(stateDir, FOLDER);
  try {
    const seen = lstatSync(folder);
    if (!JOB_ID.test(jobId) || !seen.isDirectory() || isForeign(seen)) return null;
    const order = JSON.parse(readOwnedFile(join(folder, `${jobId}.json`))) as LocalRunOrder;
    return order.schema === 'reelhost.run/1' ? order : null;
  } catch {
    return null;
  }
}
