/**
 * Finds the log lines in which ffmpeg says that it could not read or write a file, because it may still exit with 0.
 * The media's metadata in the log can hold the same words, so most lines count only if they begin with the name or the
 * number of one of the command's files.
 */
import { StringDecoder } from 'node:string_decoder';
import type { DISK_ERRORS } from '@reelhost/daemon/fs/disk-errors';
import { STREAM_OUTPUTS } from '../core/argv/local-policy.js';

export type DiskErrorCode = (typeof DISK_ERRORS)[number];

/** The text of each error in glibc, and then in musl, which static builds use. */
export const DISK_ERROR_TEXTS: Readonly<Record<DiskErrorCode, readonly string[]>> = {
  EIO: ['Input/output error', 'I/O error'],
  ENOTCONN: ['Transport endpoint is not connected', 'Socket not connected'],
  ECONNABORTED: ['Software caused connection abort', 'Connection aborted'],
  ESTALE: ['Stale file handle'],
  EHOSTDOWN: ['Host is down'],
};

/** An input or an output, under the name that ffmpeg gets. */
export interface CommandFile {
  readonly role: 'input' | 'output';
  readonly name: string;
  readonly kind: string;
}

export interface FileError {
  readonly name: string;
  /** The error text from the operating system or from ffmpeg, such as `Input/output error`. */
  readonly reason: string;
  /** Undefined if this is not a disk error. */
  readonly code: DiskErrorCode | undefined;
}

interface Line {
  /** The component that logged it, such as `in#0/matroska`; empty for the program itself. */
  readonly source: string;
  /** The text before the last colon. */
  readonly subject: string;
  readonly reason: string;
  readonly code: DiskErrorCode | undefined;
}

const MAX_LINE_CHARACTERS = 65_536;
/** Matches the prefix of a log line: the time, the components and the level, as far as `-loglevel` enables them. */
const PREFIX =
  /^(?:[\d :-]{8,19}\.\d{3} )?(?:\[([^\]@]{1,80}) @ \w{1,18}\] ){0,2}(?:\[(?:trace|debug|verbose|info|warning|error|fatal)\] )?/;
const FINISHING = /^Error (?:writing trailer(?: of)?|closing file)(?: |$)/;
/** Matches the failure of one target of the tee muxer, after which ffmpeg 5 continues even without `onfail=ignore`. */
const TEE_FAILURE = /^Slave muxer #\d{1,4} failed: ([^,]{1,80}), continuing /;
const UNOPENED = "Failed to open file '";
const CLOSED_PIPE: readonly string[] = ['Broken pipe', 'Connection reset by peer'];
const CODES: ReadonlyMap<string, DiskErrorCode> = new Map(
  Object.entries(DISK_ERROR_TEXTS).flatMap(([code, texts]) => texts.map((text) => [text, code as DiskErrorCode])),
);

/** Finds file errors in the log as it arrives, because later warnings can push the relevant line out of any tail. */
export class FileErrors {
  /** The distinct disk errors of the inputs. */
  readonly reads: FileError[] = [];
  /**
   * The first error that ffmpeg logged for an output file. A disk error counts at any time. Another error counts only
   * if it occurred while ffmpeg was finalizing the file, or if it made a target of the tee muxer fail.
   */
  write: FileError | undefined;
  /**
   * A segment that the HLS muxer could not create. ffmpeg gives no reason, and exits with 0 if it was the last segment.
   */
  segment: FileError | undefined;
  /** The line in which bubblewrap says that a disk error kept it from mounting a file. */
  mount: string | undefined;
  /**
   * Whether the Matroska demuxer has logged that a file is truncated. If the file ends within its header, ffmpeg also
   * reports EIO, which is then not a disk error.
   */
  isCut = false;
  readonly #inputs: readonly CommandFile[];
  readonly #outputs: readonly CommandFile[];
  readonly #endedLists = new Set<CommandFile>();
  readonly #decoder = new StringDecoder();
  readonly #hasMovieFilter: boolean;
  #rest = '';
  /**
   * The first disk error while a packet was written. ffmpeg 5 does not name the output in that line, and may give a
   * different reason when it later fails to finish the file.
   */
  #packetError: Line | undefined;

  constructor(files: readonly CommandFile[], argv: readonly string[] = []) {
    this.#hasMovieFilter = argv.some((word) => word.includes('movie='));
    this.#inputs = files.filter(({ role }) => role === 'input');
    this.#outputs = files.filter(({ role }) => role === 'output');
  }

  feed(chunk: Buffer): void {
    const lines = (this.#rest + this.#decoder.write(chunk)).split(/[\r\n]/);
    this.#rest = (lines.pop() ?? '').slice(0, MAX_LINE_CHARACTERS);
    for (const line of lines) this.#take(line);
  }

  #take(raw: string): void {
    const [prefix = '', source = ''] = PREFIX.exec(raw) ?? [];
    const text = raw.slice(prefix.length);
    this.isCut ||= text.startsWith('File ended prematurely');
    if (source === 'hls' && text.startsWith(UNOPENED))
      this.segment ??= { name: text.slice(UNOPENED.length, -1), reason: 'ffmpeg could not open it', code: undefined };
    const colon = text.lastIndexOf(': ');
    if (colon < 0) return;
    const reason = text.slice(colon + 2);
    const line = { source, subject: text.slice(0, colon), reason, code: CODES.get(reason) };
    if (line.code !== undefined && text.startsWith('bwrap: ')) this.mount ??= text;
    this.#takeRead(line);
    this.#takeWrite(line);
    if (source === 'tee') this.#takeTee(text);
  }

  #takeTee(text: string): void {
    const reason = TEE_FAILURE.exec(text)?.[1];
    if (reason === undefined || CLOSED_PIPE.includes(reason)) return;
    if (this.#outputs.some(({ name }) => name.includes('onfail=ignore'))) return;
    const name = this.#outputs.find((output) => output.name.includes('|'))?.name;
    if (name !== undefined) this.write ??= { name, reason, code: CODES.get(reason) };
  }

  #takeRead(line: Line): void {
    const { reason, code } = line;
    // Count a filter's error as a read error only if the command has a `movie` filter, as GPU filters report EIO too.
    if (code !== undefined && line.subject === 'Error while filtering' && this.#hasMovieFilter)
      this.#addRead({ name: 'the file of a movie filter', reason, code });
    const input = this.#inputOf(line);
    if (input === undefined || input.name === 'pipe:0' || this.#endedLists.has(input)) return;
    if (code !== undefined) this.#addRead({ name: input.name, reason, code });
    // Ignore a concat list's errors after a corrupt entry has ended it, because ffmpeg 5 reads on and then gets EIO.
    else if (input.kind === 'concat' && line.source === '' && /^(?:Invalid data|End of file)/.test(reason))
      this.#endedLists.add(input);
  }

  #addRead(error: FileError): void {
    if (!this.reads.some(({ name, code }) => name === error.name && code === error.code)) this.reads.push(error);
  }

  /**
   * Returns the input that a line is about. Before release 6.1 ffmpeg names the file, as ffprobe still does. Later
   * releases give its number.
   */
  #inputOf({ source, subject }: Line): CommandFile | undefined {
    if (source !== '') return this.#inputs[Number(/^in#(\d{1,4})/.exec(source)?.[1])];
    // Accept a demuxer's error without its prefix, which is lost if another thread is in the middle of a line. A file's
    // tags cannot imitate such a line, because ffmpeg indents them further.
    if (subject.endsWith('Error during demuxing') && !subject.startsWith('   '))
      return this.#inputs.find(({ name }) => name !== 'pipe:0');
    return this.#inputs.find(({ name }) => name === subject);
  }

  #takeWrite(line: Line): void {
    const { subject, reason, code } = line;
    if (code === undefined && !FINISHING.test(subject)) return;
    if (subject === 'av_interleaved_write_frame()') this.#packetError ??= line;
    const { name, kind } = this.#outputOf(line) ?? {};
    if (name === undefined || STREAM_OUTPUTS.has(name)) return;
    // Ignore a closed pipe among the tee muxer's targets, because it is not a file error.
    if (name.includes('pipe:') && CLOSED_PIPE.includes(reason)) return;
    // Ignore this error for HLS. ffmpeg 5 logs it for the broken last packet of a truncated input, and the HLS muxer
    // still finishes its output.
    const isBrokenPacket = subject.startsWith('Error writing trailer') && reason.startsWith('Invalid data');
    if (kind === 'hls' && isBrokenPacket && this.#packetError === undefined) return;
    const cause = this.#packetError ?? line;
    this.write ??= { name, reason: cause.reason, code: cause.code };
  }

  #outputOf({ source, subject }: Line): CommandFile | undefined {
    const number = /^(?:out|[vasd]ost|Could not write header for output file )#(\d{1,4})/.exec(source || subject)?.[1];
    if (number !== undefined) return this.#outputs[Number(number)];
    return source === '' ? this.#outputs.find(({ name }) => name === subject.replace(FINISHING, '')) : undefined;
  }
}
