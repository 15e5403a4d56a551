/** Copies ffmpeg's log from a job's output to standard error, above the progress line. Measurements are in that log. */
import { StringDecoder } from 'node:string_decoder';
import { gapText } from '@reelhost/daemon/output/gap-text';
import { outputDirOf } from '@reelhost/daemon/output/pieces';
import { type OutputPart, OutputReader } from '@reelhost/daemon/output/reader';
import type { ProgressLine } from '../terminal/progress-line.js';
import { printable } from '../terminal/terminal.js';

/**
 * Starts to print the log of all the job's runs, and names each gap in it.
 * @param onlyNotes prints only the executor's own lines, which begin with `note: `
 * @returns a function that prints the rest, and resolves to whether there was a log
 */
export function followLog(
  stateDir: string,
  jobId: string,
  line: ProgressLine,
  onlyNotes: boolean,
): () => Promise<boolean> {
  let end = (): void => undefined;
  const ended = new Promise<void>((resolve) => {
    end = resolve;
  });
  const parts = new OutputReader(outputDirOf(stateDir), jobId).follow(ended);
  const copied = copyLog(onlyNotes ? notesIn(parts) : parts, line);
  // Avoid an unhandled rejection. The returned function throws the error.
  copied.catch(() => undefined);
  return () => {
    end();
    return copied;
  };
}

async function* notesIn(parts: AsyncIterable<OutputPart>): AsyncIterable<OutputPart> {
  let rest = '';
  for await (const part of parts) {
    if (part.kind !== 'bytes') {
      rest = '';
      continue;
    }
    const lines = (rest + part.bytes.toString('latin1')).split('\n');
    rest = lines.pop() ?? '';
    for (const text of lines)
      if (text.startsWith('note: ')) yield { ...part, bytes: Buffer.from(`${text}\n`, 'latin1') };
  }
}

async function copyLog(parts: AsyncIterable<OutputPart>, line: ProgressLine): Promise<boolean> {
  const decoder = new StringDecoder();
  const write = (data: string | Buffer): Promise<void> =>
    line.around(() => new Promise((resolve) => process.stderr.write(data, () => resolve())));
  let hasLog = false;
  for await (const part of parts) {
    if (part.kind === 'gap') await write(`\nreelhost: ${gapText(part)}\n`);
    if (part.kind !== 'bytes' || part.stream !== 'stderr') continue;
    hasLog = true;
    await write(process.stderr.isTTY ? forTerminal(decoder.write(part.bytes)) : part.bytes);
  }
  return hasLog;
}

/**
 * Drops the status lines that ffmpeg redraws, because `run` has its own progress line. It also drops control
 * characters, which a file's metadata may contain.
 */
function forTerminal(text: string): string {
  const lines = text.replaceAll('\r\n', '\n').replaceAll('\t', '    ').split('\n');
  return lines.map((line) => printable(line.slice(line.lastIndexOf('\r') + 1))).join('\n');
}
