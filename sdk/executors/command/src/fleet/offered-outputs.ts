/** Prepares what an offered task has written for `publish`. It follows no link, so nothing else of this host is sent. */
import { isUtf8 } from 'node:buffer';
import { open, readdir, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { removeTree, type TreeEntry, walkTree } from '@reelhost/daemon/folder-tree';
import { flushTree, MAX_DEPTH, outputDirOf, readOutput, stateDirOf } from '@reelhost/daemon/internal';
import { type JobOutcome, redactLine, type TaskContext, TaskError } from '@reelhost/sdk';
import { alignStart, TailBuffer } from '@reelhost/session-ops/core/output-tail';
import { fieldsOf, MAX_OUTPUTS, type Output, type TaskReply } from './task-op.js';

const STDERR_TAIL_BYTES = 16_384;
const MAX_IGNORED = 20;

export interface RunPlace {
  readonly sessionDir: string;
  /** The folder of this run, relative to the session. */
  readonly home: string;
  /** The folder of `out`. */
  readonly outDir: string;
  /** Not `outDir`: the sender names `out`, and programs load code and settings from their working directory. */
  readonly cwd: string;
}

/** Each file moves to a number, because a session refuses many names that a program may choose. @throws TaskError */
export async function collectOutputs(
  { sessionDir, home, outDir, cwd }: RunPlace,
  out: string | undefined,
): Promise<Pick<TaskReply, 'outputs' | 'ignored'>> {
  const entries: TreeEntry[] = [];
  const bounds = { entries: Number.POSITIVE_INFINITY, depth: MAX_DEPTH };
  await walkTree(outDir, bounds, (entry) => void entries.push(entry));
  const outputs: Output[] = [];
  const ignored: string[] = [];
  for (const { path, stats } of entries.sort((a, b) => (a.path < b.path ? -1 : 1))) {
    const bytes = Buffer.from(path, 'latin1');
    const name = bytes.toString();
    if (out === undefined || !name.startsWith(out)) {
      if (!name.includes('/')) ignored.push(name);
    } else if (!stats.isFile() && !stats.isDirectory()) {
      ignored.push(name);
    } else {
      if (!isUtf8(bytes))
        throw new TaskError('invalid_output', `the name of the output ${JSON.stringify(name)} is not UTF-8`);
      if (outputs.length === MAX_OUTPUTS)
        throw new TaskError(
          'output_too_large',
          `the task has more than ${MAX_OUTPUTS} outputs; let it write an archive`,
        );
      const file = stats.isFile() && { path: `${home}/${outputs.length}`, bytes: stats.size };
      if (file) await rename(join(outDir, name), join(sessionDir, file.path));
      outputs.push({ suffix: name.slice(out.length), ...(file && { file }) });
    }
  }
  // A program may have removed its working directory.
  for (const name of await readdir(cwd).catch(() => [])) ignored.push(`./${name}`);
  const more = ignored.splice(MAX_IGNORED).length;
  return { outputs, ignored: more === 0 ? ignored : [...ignored, `and ${more} more`] };
}

/** The end of the task's standard error, and its standard output if the outcome has only a part of it. */
export async function collectStreams(
  { sessionDir, home }: RunPlace,
  jobId: string,
  outcome: JobOutcome,
  terms: TaskContext['terms'],
): Promise<Pick<TaskReply, 'stdout' | 'stderr'>> {
  const { stdoutBytes } = fieldsOf(outcome.state === 'completed' ? outcome.result : outcome.error.details);
  const stdout = { path: `${home}/stdout`, bytes: 0 };
  const file = stdoutBytes === undefined ? undefined : await open(join(sessionDir, stdout.path), 'wx', 0o600);
  const tail = new TailBuffer(STDERR_TAIL_BYTES);
  try {
    for (const part of readOutput(outputDirOf(stateDirOf(terms) ?? ''), jobId)) {
      if (part.kind !== 'bytes') continue;
      if (part.stream === 'stderr') tail.feed(part.bytes);
      else {
        await file?.appendFile(part.bytes);
        stdout.bytes += part.bytes.length;
      }
    }
  } finally {
    await file?.close();
  }
  const stderr = redactLine(Buffer.from(alignStart(tail.bytes())).toString());
  return { stderr, ...(stdout.bytes === stdoutBytes && { stdout }) };
}

/** A session outlives a reboot, and an executor need not have flushed its files. */
export async function flushRun({ sessionDir, home }: RunPlace): Promise<void> {
  await removeTree(join(sessionDir, home, 'in'));
  await flushTree(join(sessionDir, home), { entries: Number.POSITIVE_INFINITY, depth: MAX_DEPTH }, () => true);
}
