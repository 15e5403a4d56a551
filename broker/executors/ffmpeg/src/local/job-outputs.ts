/** Decides where each file of a local job's work folder goes and what it may replace. delivery.ts moves the files. */
import { rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { type FinishedFile, fileMark, jobFile, noteFinished } from '@reelhost/daemon/encodes/local-run';
import { isRecording } from '@reelhost/daemon/encodes/recordings';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';
import { keptResultsText } from '@reelhost/daemon/kept/kept-copies';
import { flushFile } from '@reelhost/daemon/platform/flush';
import type { JsonObject } from '@reelhost/sdk';
import { behindLinks, bringBeside, flushAll, giveNames } from './delivery.js';
import { checkPlaylistDisk, throwWriteError } from './disk-failures.js';
import { realPath } from './local-names.js';
import { requireOutFolder } from './out-folder.js';
import type { LocalJob, PreparedCommand } from './own-command.js';
import { guardedOutputs, refuseReplacedInputs } from './refusals.js';
import { keepReplaced } from './replaced-results.js';
import { findSegments, refuseTakenSegment } from './segments.js';
import { SharedSegments } from './shared-segments.js';
import { madeFiles } from './work-folder.js';

/**
 * The maximum size of the list of outputs in a job's result. Further outputs are only counted, because a result may
 * have only 4 MiB, and a long video saved as one image per frame would exceed that.
 */
const MAX_LISTED_BYTES = 3_500_000;

const sharedSegments = new SharedSegments();

/**
 * Moves the files that ffmpeg wrote from the work folder to their final paths.
 * @returns `report`, with the outputs and the notices of their delivery added
 */
export async function deliver(job: LocalJob, command: PreparedCommand, report: JsonObject): Promise<JsonObject> {
  const { order, stateDir } = job;
  const { jobId } = job.context;
  const { verdict, renamed, shown, run } = command;
  const { found } = order;
  const guarded = guardedOutputs(verdict.model, renamed.names);
  const isForced = verdict.model.global.some(({ name }) => name === 'y');
  const notices = [...((report['notices'] ?? []) as JsonObject[])];
  const notice = (code: string, message: string): void => {
    // Omit `folder_created` for a watch's job, which is expected to create folders. Report each notice code only once,
    // even if the job has many outputs.
    const isExpected = code === 'folder_created' && found !== undefined;
    if (!isExpected && !notices.some((known) => known['code'] === code)) notices.push({ code, message });
  };
  const made = await madeFiles(run.sessionDir, shown);
  requireOutFolder(order);
  await checkPlaylistDisk(run.sessionDir, made, verdict.model.files);
  // Check again that no output replaces an input, because the names of segments and pictures were unknown before the
  // encode.
  const targets = made.map((name) => realPath(renamed.names, name));
  refuseReplacedInputs(targets, verdict, renamed.names);
  const segments = found && (await findSegments(run.sessionDir, made));
  const replaceable = found && new Set(found.results);
  const finished: FinishedFile[] = [];
  try {
    for (const [at, name] of made.entries()) {
      const to = realPath(renamed.names, name);
      const replaces = isForced || (replaceable?.has(fileMark(to) ?? '') ?? !guarded.includes(to));
      const mark = `${jobId.slice(0, 8)}${at === 0 ? '' : `-${at}`}`;
      const terms = { replaces, creator: order, mark, madeIn: dirname(run.sessionDir), notice };
      // Follow a link only if the user named it as an output, because other users may write in a watch's output folder.
      const target = found === undefined && guarded.includes(to) ? behindLinks(to) : to;
      requireOutFolder(order, [target]);
      const from = join(run.sessionDir, name);
      // Flush a recording while it is still in the work folder, which is where it is looked for after a crash.
      if (isRecording(order.pipes)) await flushFile(from).catch((error) => throwWriteError(error, target));
      const file = await bringBeside(from, target, terms).catch((error) => throwWriteError(error, target));
      finished.push(segments?.has(name) === true ? { ...file, isSegment: true } : file);
    }
    for (const file of finished) await refuseTakenSegment(file);
    // Expect a full disk here too, because NFS can report one as late as the flush, and a new file name needs space.
    const ifFull = (error: NodeJS.ErrnoException): never => throwWriteError(error, targets[0] ?? run.sessionDir);
    await flushAll(finished).catch(ifFull);
    const whole = { ...report, notices };
    const outputs = await sharedSegments.protect(found, finished, async (files) => {
      const old = found === undefined ? [] : await keepReplaced(found, order.cwd, files).catch(ifFull);
      if (old.length > 0) notice('backup', keptResultsText(old));
      if (files.length > 0) {
        writeWhole(jobFile(stateDir, jobId, 'report'), JSON.stringify(whole));
        noteFinished(stateDir, jobId, files);
      }
      const named = await giveNames(files).catch(ifFull);
      for (const [at, { to, instead }] of files.entries())
        if (named[at]?.path === instead) notice('name_taken', `${to} is taken; the output is ${instead}`);
      return named;
    });
    return { ...whole, ...listed(outputs) };
  } finally {
    for (const [at, { beside }] of finished.entries()) {
      // Return what is left of a recording to the work folder, from which it is kept. If that fails, it stays here.
      if (isRecording(order.pipes)) await rename(beside, join(run.sessionDir, made[at] ?? '')).catch(() => undefined);
      else await rm(beside, { force: true });
    }
  }
}

/** The fields of a job's result that name its outputs. */
export function listed(outputs: { path: string; bytes: number }[]): JsonObject {
  let bytesLeft = MAX_LISTED_BYTES;
  const end = outputs.findIndex((output) => {
    bytesLeft -= Buffer.byteLength(JSON.stringify(output)) + 1;
    return bytesLeft < 0;
  });
  if (end < 0) return { outputs };
  const bytes = outputs.slice(end).reduce((sum, output) => sum + output.bytes, 0);
  return { outputs: outputs.slice(0, end), omittedOutputs: { count: outputs.length - end, bytes } };
}
