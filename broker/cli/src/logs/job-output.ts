/** Formats the stored output of a job for display. */
import { gapText } from '@reelhost/daemon/output/gap-text';
import { jobFolder, type OutputStream, outputDirOf, piecesIn } from '@reelhost/daemon/output/pieces';
import { readOutput } from '@reelhost/daemon/output/reader';

/** How much of each stream is shown. `reelhost follow` shows the rest. */
const TAIL_BYTES = 262_144;

/** Identifies the job's last run that printed something. Returns undefined if no output is kept. */
export function lastOutputRun(stateDir: string, jobId: string): string | undefined {
  const piece = piecesIn(jobFolder(outputDirOf(stateDir), jobId)).at(-1);
  return piece && `${piece.run}.${piece.tag}`;
}

/** Returns the end of each stream in the job's last run, or undefined if no output is kept or it is another user's. */
export function outputTails(stateDir: string, jobId: string): Record<OutputStream, string> | undefined {
  const tails = { stdout: [] as Buffer[], stderr: [] as Buffer[] };
  const held = { stdout: 0, stderr: 0 };
  const endOf = (stream: OutputStream): Buffer => Buffer.concat(tails[stream]).subarray(-TAIL_BYTES);
  const add = (stream: OutputStream, bytes: Buffer): void => {
    // Copy the bytes, because a slice would keep the whole block that was read in memory.
    tails[stream].push(Buffer.from(bytes.subarray(-TAIL_BYTES)));
    held[stream] += bytes.length;
    if (held[stream] > 2 * TAIL_BYTES) [tails[stream], held[stream]] = [[endOf(stream)], TAIL_BYTES];
  };
  try {
    for (const part of readOutput(outputDirOf(stateDir), jobId)) {
      if (part.kind === 'bytes') add(part.stream, part.bytes);
      else if (part.kind === 'gap') add('stdout', Buffer.from(`\n[${gapText(part)}]\n`));
    }
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EACCES') throw error;
  }
  if (held.stdout + held.stderr === 0) return undefined;
  return { stdout: endOf('stdout').toString(), stderr: endOf('stderr').toString() };
}
