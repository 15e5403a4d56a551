/**
 * Migrates what ffmpeg has printed from `orders/ID.log` and `orders/ID.stdout`, where releases before 0.16.0 store it,
 * into the job's output. A migration that was interrupted continues, because the writer skips the bytes that it has.
 */
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { jobFile, listJobFiles } from '@reelhost/daemon/encodes/local-run';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import { jobFolder, outputDirOf, piecesIn } from '@reelhost/daemon/output/pieces';
import { OutputWriter } from '@reelhost/daemon/output/writer';
import { wholeOfQueue } from '@reelhost/protocol';
import type { Journal } from '../journal/journal.js';

const STREAMS = { log: 'stderr', stdout: 'stdout' } as const;
const KINDS = ['log', 'stdout'] as const;
const EXECUTION_ID = 'orders';
/** Each of the two files has at most 256 MiB, so nothing is dropped. */
const MAX_OUTPUT_BYTES = 512 * 1_048_576;

/**
 * Copies the logs before it returns, so that no client sees a part of one. It flushes the copies and removes the old
 * files afterwards, because thousands of flushes would delay the broker's start.
 * @throws the error of the file system. The files that are left are migrated at the next start.
 */
export async function migrateEncodeLogs(
  stateDir: string,
  journal: Pick<Journal, 'findJob'>,
  hostReserveBytes: number,
): Promise<void> {
  const outputDir = outputDirOf(stateDir);
  const copies = new Map<string, OutputWriter>();
  for (const jobId of new Set(listJobFiles(stateDir).flatMap(({ id, kind }) => (kind in STREAMS ? id : [])))) {
    const job = journal.findJob(jobId);
    if (job === null || job === 'expired') continue;
    // An executor that has outlived the last broker may still write a running job's log, and read those of the parts.
    if (job.state === 'executing' || wholeOfQueue(job.definition.queue) !== undefined) continue;
    // A job that has other output has run again, and the old log would look like its last run.
    const tag = Buffer.from(EXECUTION_ID).toString('hex');
    if (piecesIn(jobFolder(outputDir, jobId)).some((piece) => piece.tag !== tag)) continue;
    makePrivateFolder(outputDir);
    const source = { jobId, executionId: EXECUTION_ID, attempt: job.attempt };
    const writer = new OutputWriter(outputDir, source, { maxOutputBytes: MAX_OUTPUT_BYTES, hostReserveBytes });
    let offset = 0;
    for (const kind of KINDS) {
      if (!existsSync(jobFile(stateDir, jobId, kind))) continue;
      const bytes = readFileSync(jobFile(stateDir, jobId, kind));
      writer.write(STREAMS[kind], bytes, offset);
      offset += bytes.length;
    }
    copies.set(jobId, writer);
    if (writer.problem === undefined) continue;
    rmSync(jobFolder(outputDir, jobId), { recursive: true, force: true });
    break;
  }
  for (const [jobId, writer] of copies) {
    await writer.flush();
    if (writer.problem !== undefined) throw new Error(writer.problem);
    for (const kind of KINDS) rmSync(jobFile(stateDir, jobId, kind), { force: true });
  }
}
