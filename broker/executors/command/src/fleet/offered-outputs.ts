/**
 * Prepares the files that an offered task has written for the `publish` op. It follows no link, so no other file of
 * this host is sent.
 */
import { type FileHandle, open, readdir, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { MAX_DEPTH } from '@reelhost/daemon/cache/pins';
import { removeTree } from '@reelhost/daemon/fs/folder-tree';
import { flushTree } from '@reelhost/daemon/fs/program-output';
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { outputDirOf } from '@reelhost/daemon/output/pieces';
import { readOutput } from '@reelhost/daemon/output/reader';
import { readJobWarnings } from '@reelhost/daemon/output/warnings';
import { type JobOutcome, redactLine, type TaskContext } from '@reelhost/sdk';
import { alignStart, TailBuffer } from '@reelhost/session-ops/core/output-tail';
import { copyFolderIn } from '../files/copy-folder.js';
import type { Output } from '../files/delivery.js';
import { shortList, sortOutputs } from '../files/output-rule.js';
import { changesIn, type InputFingerprints } from './input-changes.js';
import { fieldsOf, type TaskReply } from './task-op.js';

const STDERR_TAIL_BYTES = 16_384;

export interface RunPlace {
  readonly sessionDir: string;
  /** The folder of this run, relative to the session. */
  readonly home: string;
  /** The folder of `out`. */
  readonly outDir: string;
  /**
   * The program's working directory. Programs load code and settings from there, so it must not be `outDir`, in which
   * the sender chooses the file names through `out`.
   */
  readonly cwd: string;
}

/**
 * Lists the outputs, and renames each file to a number, because a session rejects many names that a program may choose.
 * @throws TaskError
 */
export async function collectOutputs(
  { sessionDir, home, outDir, cwd }: RunPlace,
  out: string | undefined,
  fingerprints: InputFingerprints,
): Promise<Pick<TaskReply, 'outputs' | 'ignored'>> {
  const written = await sortOutputs(outDir, out);
  const outputs: Output[] = [];
  for (const { name, stats } of written.outputs) {
    const file = stats.isFile() && { path: `${home}/${outputs.length}`, bytes: stats.size };
    if (file) await rename(join(outDir, name), join(sessionDir, file.path));
    outputs.push({ suffix: name.slice(out?.length), ...(file && { file }) });
  }
  const ignored = written.others.map(({ name }) => name);
  const { added, changed } = await changesIn(copyFolderIn(sessionDir, home), fingerprints);
  ignored.push(...changed.map((name) => `changes to ${name}`), ...added.map((name) => `beside file: ${name}`));
  // A program may have removed its working directory.
  for (const name of await readdir(cwd).catch(() => [])) ignored.push(`./${name}`);
  return { outputs, ignored: shortList(ignored) };
}

/** A finished task, whose printed output is collected. */
export interface EndedTask {
  readonly jobId: string;
  readonly outcome: JobOutcome;
  readonly isCommand: boolean;
  /** The bytes that the sender accepts beside the task's output files. */
  readonly roomBytes: number;
}

/**
 * Collects the task's warnings, the end of its standard error, and its standard output.
 *
 * A command's standard output is a value. It is sent only if the outcome holds just a part of it, and only whole. An
 * executor's is a log, which must not fail a job that has succeeded, so it is cut to fit, with a warning.
 */
export async function collectStreams(
  { sessionDir, home }: RunPlace,
  { jobId, outcome, isCommand, roomBytes }: EndedTask,
  terms: TaskContext['terms'],
): Promise<Pick<TaskReply, 'stdout' | 'stderr' | 'warnings'>> {
  const outputDir = outputDirOf(stateDirOf(terms) ?? '');
  const { stdoutBytes } = fieldsOf(outcome.state === 'completed' ? outcome.result : outcome.error.details);
  const mostBytes = !isCommand ? Math.max(0, roomBytes) : stdoutBytes === undefined ? 0 : Number.POSITIVE_INFINITY;
  const stdout = { path: `${home}/stdout`, bytes: 0 };
  const tail = new TailBuffer(STDERR_TAIL_BYTES);
  let file: FileHandle | undefined;
  let lack: string | undefined;
  try {
    for (const part of readOutput(outputDir, jobId)) {
      if (part.kind === 'gap') lack ??= 'the runner has not kept all that the task printed';
      if (part.kind !== 'bytes') continue;
      if (part.stream === 'stderr') {
        tail.feed(part.bytes);
        continue;
      }
      const bytes = part.bytes.subarray(0, mostBytes - stdout.bytes);
      if (bytes.length < part.bytes.length) lack = 'the end of standard output is missing: it exceeds max_output_bytes';
      if (bytes.length === 0) continue;
      file ??= await open(join(sessionDir, stdout.path), 'wx', 0o600);
      await file.appendFile(bytes);
      stdout.bytes += bytes.length;
    }
  } finally {
    await file?.close();
  }
  let stderr = redactLine(Buffer.from(alignStart(tail.bytes())).toString());
  const warnings = [...readJobWarnings(outputDir, jobId)];
  if (!isCommand && lack !== undefined) {
    stderr += `${/[^\n]$/.test(stderr) ? '\n' : ''}reelhost: ${lack}\n`;
    warnings.push(lack);
  }
  const isSent = file !== undefined && (!isCommand || stdout.bytes === stdoutBytes);
  return { stderr, warnings, ...(isSent && { stdout }) };
}

/**
 * Removes the input copies and flushes the run's folder to disk. The outputs must survive a reboot as the session does,
 * and the task's executor may not have flushed them.
 */
export async function flushRun({ sessionDir, home }: RunPlace): Promise<void> {
  await removeTree(copyFolderIn(sessionDir, home));
  await flushTree(join(sessionDir, home), { entries: Number.POSITIVE_INFINITY, depth: MAX_DEPTH }, () => true);
}
