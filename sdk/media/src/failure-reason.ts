/**
 * Picks the line of ffmpeg's log that says why it failed.
 *
 * The part of ffmpeg that fails logs the cause. Then every layer above it logs a consequence, such as `Error opening
 * output`, and the encoders print their statistics. So the reason is the last line that reads like an error before the
 * first consequence. A log without a consequence, such as that of another program, yields its last meaningful line.
 */

const MAX_LOG_CHARACTERS = 65_536;
const MAX_LINE_CHARACTERS = 1_000;
const MAX_REASON_CHARACTERS = 300;

interface Line {
  /** The component that logged the line, such as `libx264`. Empty for the program itself. */
  readonly source: string;
  readonly text: string;
}

/** Matches lines that mark a finished phase. Messages before such a line were not fatal. */
const MILESTONE = /^(?:Input #\d|Stream mapping:|Press \[q\])/;
const PROGRESS = /^(?:frame|size)=/;

/** Statistics, advice and harmless warnings. */
const NOISE: readonly RegExp[] = [
  /^(?:\s|$|ff(?:mpeg|probe) version |Output #\d|Conversion failed!|Exiting with exit code|video:\d|encoded \d)/,
  /^(?:(?:x26[45] |Svt)\[(?:info|warn|warning)\]|SvtMalloc|Qavg: |\d+ frames? left in the queue|Statistics: )/,
  /^(?:using (?:SAR|cpu)|profile \w[^,]{0,40}, level|264 - core|frame [IPB]:|mb [IPB] |consecutive B-|8x8 transform)/,
  /^(?:coded y,|i(?:16|8c?|4) (?:v|dc),|Weighted P-|ref [PB] L|kb\/s:|direct mvs|final ratefactor|v\d+\.\d)/,
  /^(?:To ignore this|Consider increasing|Alternatively use|Possible \w+:|Supported [\w ]{1,30}:|Use -h |Frame size: )/,
  /^(?:Guessed Channel|deprecated pixel|Format \S+ detected only|Starting second pass|Fontconfig |Node\.js v\d)/,
  /^(?:No bit rate set|Opening '|concealing \d|Timestamps are unset|No pixel format specified|Use -pix_fmt)/,
];

/** Matches the lines that ffmpeg logs as a consequence of a fatal error, and that do not name its cause. */
const CONSEQUENCES: readonly RegExp[] = [
  /^Error (?:(?:re)?initializing|opening (?:input|output|filters)|while (?:opening|filtering|processing)|configuring)/,
  /^Error (?:selecting|splitting|parsing (?:options|global|filterchain|a filter)|binding|sending frames|flushing)/,
  /^Error (?:setting (?:preset|profile|encoder|option)|applying (?:encoder )?options?|muxing|writing trailer|closing)/,
  /^Error submitting (?:a packet to the muxer|(?:video|audio) frame)/,
  /^(?:Failed to (?:configure|inject|set value)|Could not (?:write header|open encoder)|Cannot open \w+ encoder)/,
  /^(?:Task finished with error|Terminating thread with return code -|Nothing was written|av_interleaved_write_frame)/,
  /^(?:ff_frame_thread_encoder_init failed|(?:video|audio|subtitle) encoding failed)/i,
];

/** Matches an error of the operating system, which explains a failure without any earlier line of the log. */
const SYSTEM_ERROR =
  /: (?:No space left on device|Disk quota exceeded|File too large|Broken pipe|Read-only file system)$/;
/** Matches the last line of ffprobe, and of ffmpeg before 6.1, when a file cannot be opened. */
const FILE_ERROR =
  /: (?:Invalid data found when processing input|Invalid argument|No such file or directory|Operation not permitted|End of file)$/;
/**
 * Matches decoders. They log damage from their own threads and continue, so their lines can appear between the cause
 * and its consequence.
 */
const DECODER = /^(?:h264|hevc|vp[89]|av1|libdav1d|mp3float|dec:.*)$/;
const DAMAGE = /^(?:Error while decoding|Packet corrupt|PES packet)|corrupt decoded frame/;
const COMPLAINT =
  /\b(?:error|fail|invalid|unable|unknown|unsupported|impossible|incompatible|cannot|can't|must|only|too |not? )/i;

/** The cause of a failure in at most 300 characters, or undefined if the log names none, as after a kill. */
export function failureReason(log: string): string | undefined {
  const lines = log
    .slice(-MAX_LOG_CHARACTERS)
    .split(/[\r\n]+/)
    .flatMap(parseLine);
  // Skip indented lines, which are details in ffmpeg's log. If all lines are indented, as another program's may be,
  // take the last one.
  const reason = lines.some(({ text }) => /^\S/.test(text))
    ? pick(lines.filter(({ text }) => !NOISE.some((noise) => noise.test(text))))
    : lines.findLast(({ text }) => text !== '')?.text.trim();
  return reason?.replace(/^(?:x26[45] |Svt)\[error\]: /, '').slice(0, MAX_REASON_CHARACTERS);
}

/**
 * Strips colours and prefixes from a line of ffmpeg's log. A line with a level (`-loglevel level`) is kept only if it
 * is an error or marks a finished phase, such as `Stream mapping:`.
 */
function parseLine(raw: string): Line[] {
  const line = raw
    .slice(0, MAX_LINE_CHARACTERS)
    .replace(/\x1b\[[\d;]{0,20}m/g, '')
    .trimEnd();
  const [prefix = '', source = '', level = 'error'] =
    /^(?:\[([^\]@]{1,80}) @ \w{1,18}\] ?){0,4}(?:\[(trace|debug|verbose|info|warning|error|fatal)\] ?)?/.exec(line) ??
    [];
  const text = line.slice(prefix.length);
  return level === 'error' || level === 'fatal' || MILESTONE.test(text) ? [{ source, text }] : [];
}

function pick(lines: readonly Line[]): string | undefined {
  const at = lines.findIndex(({ text }) => CONSEQUENCES.some((consequence) => consequence.test(text)));
  const consequence = lines[at]?.text;
  if (consequence === undefined) return lastMessage(recent(lines));
  if (SYSTEM_ERROR.test(consequence)) return consequence;
  const cause = causeAmong(recent(lines.slice(0, at)));
  const file = lines.map(({ text }) => /^Error opening input file (.+)\.$/.exec(text)?.[1]).find(Boolean);
  const error = /^Error opening input: (.+)/.exec(consequence)?.[1];
  if (file !== undefined && error !== undefined) return withCause(`${file}: ${error}`, cause);
  // ffmpeg 9 omits the value of `-map` from the line with the cause, so take it from the error that follows.
  const map = /^Failed to set value ('[^']+') for option 'map'/.exec(consequence)?.[1];
  return cause?.replace("map ''", () => `map ${map ?? "''"}`) ?? consequence;
}

/**
 * Drops progress lines, and the messages after which ffmpeg kept working: those before a finished phase or a progress
 * line. The last progress line does not count as further work, because ffmpeg also prints one as it exits.
 */
function recent(lines: readonly Line[]): readonly Line[] {
  const progress = lines.flatMap(({ text }, at) => (PROGRESS.test(text) ? [at] : []));
  const milestone = lines.findLastIndex(({ text }) => MILESTONE.test(text));
  return lines.slice(Math.max(milestone + 1, progress.at(-2) ?? 0)).filter(({ text }) => !PROGRESS.test(text));
}

function lastMessage(lines: readonly Line[]): string | undefined {
  const last = lines.findLast(({ source }) => source === '');
  // Prefer the program's own last message, because filters print their summaries after it.
  if (last === undefined) return causeAmong(lines);
  if (!FILE_ERROR.test(last.text)) return COMPLAINT.test(last.text) ? last.text : (lines.at(-1) ?? last).text;
  return withCause(last.text, causeAmong(lines.filter(({ source }) => source !== '')));
}

function causeAmong(lines: readonly Line[]): string | undefined {
  const others = lines.filter(({ source, text }) => !DECODER.test(source) && !DAMAGE.test(text));
  const candidates = others.length > 0 ? others : lines;
  return (candidates.findLast(({ text }) => COMPLAINT.test(text)) ?? candidates.at(-1))?.text;
}

function withCause(error: string, cause: string | undefined): string {
  return cause === undefined ? error : `${error} (${cause})`;
}
