/** Checks an output against its plan. Faults of the input are reported first, because they explain a bad output. */
import { MediaError } from '../media-error.js';
import type { Notice } from '../notice.js';
import type { Plan } from '../plan/plan.js';
import { sizeNotices } from '../plan/size.js';
import type { Probe } from '../probe/result.js';
import { numberOf, type Stream } from '../probe/streams.js';
import { complaintsIn, incomplete, partOf, rejectOrNote } from './damage.js';
import { type Expected, endOf, MIN_SLACK_SEC, typeOf } from './expected.js';

interface Shortfall {
  readonly text: string;
  readonly isFirm: boolean;
  /** Whether the output reaches the input's last packet, so that only the input's header overstates the length. */
  readonly hasAllPackets: boolean;
}

/**
 * If a Matroska input ends within a block, the output may be at most this much shorter than the input's stated length.
 */
const REACHED_SEC = 0.05;
const PARTIAL_END = 'the input ends within a block, as live recordings often do; everything before it is encoded';

/**
 * Verifies an encode's output and log.
 * @param log what the planned command wrote to stderr
 * @returns notices in addition to those of the plan
 * @throws MediaError input_incomplete, input_damaged, output_mismatch
 */
export function verifyOutput({ expected: planned, allowDamaged }: Plan, output: Probe, log: string): Notice[] {
  const streams = matchStreams(planned, output);
  const expected = withReachedEnd(planned, output, streams);
  const shortfall = shortfallOf(expected, output, streams);
  const notices = rejectOrNote(faultOf(expected, log, shortfall), allowDamaged);
  const missing = expected.streams.find((_, at) => streams[at] === undefined);
  if (missing !== undefined) {
    throw new MediaError(
      'output_mismatch',
      `the output for ${expected.label} lacks the planned ${missing.type} track (${missing.codec})`,
    );
  }
  if (notices.length > 0) return [...notices, ...sizeNotices(log)];
  notices.push(...sizeNotices(log), ...excessOf(expected, output));
  const { error, partialBlock } = complaintsIn(log, expected.tolerance);
  if (partialBlock) notices.push({ code: 'partial_end', message: PARTIAL_END });
  if (shortfall && !shortfall.hasAllPackets)
    notices.push({
      code: 'shorter',
      message: `the output is shorter than the input's timestamps suggest: ${shortfall.text}`,
    });
  if (error) notices.push({ code: 'ffmpeg_error', message: `ffmpeg reported an error and carried on: ${error}` });
  return notices;
}

/** The fault of the input that explains why the planned command failed, if its log shows one. */
export function inputFault({ expected }: Plan, log: string): MediaError | undefined {
  return faultOf(expected, log, undefined);
}

/**
 * Returns expectations that tolerate a Matroska input which ends within a block, provided that the output has the whole
 * length that the input states.
 */
function withReachedEnd(expected: Expected, output: Probe, streams: readonly (Stream | undefined)[]): Expected {
  const durationSec = expected.durationSec || expected.statedSec;
  if (expected.tolerance.partialBlock !== 'if_reached' || durationSec === 0 || numberOf(output.format.duration) === 0)
    return expected;
  if (shortfallOf({ ...expected, durationSec, slackSec: REACHED_SEC }, output, streams)) return expected;
  return { ...expected, tolerance: { ...expected.tolerance, partialBlock: 'always' } };
}

function faultOf(
  { label, tolerance }: Expected,
  log: string,
  shortfall: Shortfall | undefined,
): MediaError | undefined {
  const { truncation, damage, error } = complaintsIn(log, tolerance);
  if (truncation) return incomplete(label, shortfall?.text ?? 'it ends in the middle of its data');
  if (shortfall?.isFirm) {
    const cause = damage ?? error;
    if (cause === undefined) return incomplete(label, shortfall.text);
    return new MediaError('input_incomplete', `${label} is incomplete or damaged: ${shortfall.text} (${cause})`);
  }
  return damage ? new MediaError('input_damaged', `${label} is damaged: ${damage}`) : undefined;
}

/**
 * Returns the output's stream for each planned stream, or undefined where it is missing. It matches by type and codec
 * and not by index, because muxers keep the order only among streams of one type.
 */
function matchStreams(expected: Expected, output: Probe): (Stream | undefined)[] {
  const left = [...output.streams];
  return expected.streams.map(({ type, codec }) => {
    const at = left.findIndex(
      (stream) => typeOf(stream) === type && (type === 'attachment' || stream.codec_name === codec),
    );
    const [stream] = at < 0 ? [] : left.splice(at, 1);
    // Treat a video track without a pixel format as missing, because Matroska lists one even if no frame was written.
    return type === 'video' && stream?.pix_fmt === undefined ? undefined : stream;
  });
}

/**
 * Returns a notice if the output is longer than the input states. That is not an error, because the input may be
 * several concatenated files, and its header then describes only the first.
 */
function excessOf({ statedSec, slackSec }: Expected, output: Probe): Notice[] {
  const madeSec = numberOf(output.format.duration);
  if (statedSec === 0 || madeSec <= statedSec + Math.max(slackSec, MIN_SLACK_SEC)) return [];
  const message = `the output lasts ${madeSec.toFixed(1)} s, but the input announces ${statedSec.toFixed(1)} s`;
  return [{ code: 'longer', message }];
}

function shortfallOf(
  expected: Expected,
  output: Probe,
  streams: readonly (Stream | undefined)[],
): Shortfall | undefined {
  const ends = streams.map((stream) => (stream ? endOf(output, stream) : 0));
  const wholeSec = Math.max(numberOf(output.format.duration), ...ends);
  const short = [
    { ...expected, subject: 'it', endSec: wholeSec },
    ...expected.streams.map((stream, at) => ({ ...stream, subject: `its ${stream.type}`, endSec: ends[at] ?? 0 })),
  ].filter(({ endSec, durationSec }) => endSec > 0 && endSec < durationSec - expected.slackSec);
  const lacking = short.find(
    ({ endSec, packetSpanSec }) => !packetSpanSec || endSec < packetSpanSec - expected.slackSec,
  );
  const worst = short.find(({ isFirm }) => isFirm) ?? lacking ?? short[0];
  if (worst === undefined) return undefined;
  const text = `${worst.subject} ends after ${partOf(worst.endSec, worst.durationSec)}`;
  return { text, isFirm: worst.isFirm, hasAllPackets: lacking === undefined };
}
