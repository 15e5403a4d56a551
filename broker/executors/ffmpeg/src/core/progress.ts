/**
 * Turns the key=value lines of `ffmpeg -progress pipe:1` into progress people can trust.
 *
 * Rules: a percentage is never NaN, never falls, is absent while the length of the output is unknown, and is below 100
 * until the process has ended with exit code 0 (the caller reports 100 itself then). The parser holds at most one line
 * of MAX_LINE_BYTES, whatever arrives. Order of events: text → feed() → a report per finished block
 * (`progress=continue` or `progress=end`).
 */
import { formatTime } from '@reelhost/media/internal';

/** The values of one finished progress block. Times are microseconds of media time. */
export interface ProgressBlock {
  outTimeUs?: number;
  frame?: number;
  fps?: number;
  /** Media seconds per wall second. */
  speed?: number;
  totalBytes?: number;
  ended: boolean;
}

/** The shape of a progress message of the local protocol. */
export interface MediaProgress {
  stage: string;
  percent?: number;
  detail?: string;
  frame?: number;
  pace?: Pace;
}

/** The position in the output (`time`), the encoding speed, and the estimated time left (`eta`). Times are seconds. */
type Pace = { time?: number; speed?: number; eta?: number };

/** The maximum length of a progress line. The parser skips a longer line. */
export const MAX_LINE_BYTES = 1024;
/** The highest percentage that is reported before ffmpeg has exited with 0. */
export const MAX_RUNNING_PERCENT = 99;

/** Splits text into progress blocks; feed it decoded text in pieces of any size. */
export class ProgressParser {
  #line = '';
  #skipping = false;
  #block: ProgressBlock = { ended: false };

  feed(text: string): ProgressBlock[] {
    const blocks: ProgressBlock[] = [];
    let from = 0;
    for (let at = text.indexOf('\n', from); at !== -1; at = text.indexOf('\n', from)) {
      if (this.#skipping) this.#skipping = false;
      else {
        const block = this.#take(this.#line + text.slice(from, at));
        if (block) blocks.push(block);
      }
      this.#line = '';
      from = at + 1;
    }
    if (!this.#skipping) this.#line += text.slice(from, from + MAX_LINE_BYTES + 1);
    if (this.#line.length > MAX_LINE_BYTES) {
      this.#line = '';
      this.#skipping = true;
    }
    return blocks;
  }

  #take(line: string): ProgressBlock | undefined {
    const equals = line.indexOf('=');
    if (equals <= 0 || line.length > MAX_LINE_BYTES) return undefined;
    const key = line.slice(0, equals).trim();
    const value = line.slice(equals + 1).trim();
    const number = finite(value);
    // Despite its name, out_time_ms is in microseconds too. ffmpeg builds before 4.x do not print out_time_us.
    if ((key === 'out_time_us' || key === 'out_time_ms') && number !== undefined && number >= 0)
      this.#block.outTimeUs = number;
    else if (key === 'frame' && number !== undefined && number >= 0) this.#block.frame = number;
    else if (key === 'fps' && number !== undefined && number >= 0) this.#block.fps = number;
    else if (key === 'total_size' && number !== undefined && number >= 0) this.#block.totalBytes = number;
    else if (key === 'speed') {
      const speed = finite(value.replace(/x$/, ''));
      if (speed !== undefined && speed > 0) this.#block.speed = speed;
    } else if (key === 'progress') {
      const block = { ...this.#block, ended: value === 'end' };
      this.#block = { ended: false };
      return block;
    }
    return undefined;
  }
}

/**
 * Follows one ffmpeg run and builds its progress reports. `durationUs` may become known later; a percentage never falls
 * because of it.
 */
export class ProgressMeter {
  #percent: number | undefined;

  constructor(
    private readonly stage: string,
    private durationUs?: number,
    private readonly maxFrames?: number,
  ) {}

  /** Sets the output's length once the log has revealed it, unless a length is already known. */
  learnDuration(durationUs: number): void {
    if (Number.isFinite(durationUs) && durationUs > 0) this.durationUs ??= durationUs;
  }

  report(block: ProgressBlock): MediaProgress {
    const { durationUs } = this;
    let etaSec: number | undefined;
    if (durationUs !== undefined && durationUs > 0 && block.outTimeUs !== undefined) {
      this.#reach(block.outTimeUs / durationUs);
      if (block.speed !== undefined) etaSec = Math.max(0, (durationUs - block.outTimeUs) / 1e6 / block.speed);
    }
    if (this.maxFrames !== undefined && block.frame !== undefined) this.#reach(block.frame / this.maxFrames);
    const pace: Pace = {
      ...(block.outTimeUs !== undefined && { time: block.outTimeUs / 1e6 }),
      ...(block.speed !== undefined && { speed: block.speed }),
      ...(etaSec !== undefined && { eta: Math.ceil(etaSec) }),
    };
    return {
      stage: this.stage,
      ...(this.#percent === undefined ? {} : { percent: this.#percent }),
      detail: describe(block.frame, pace),
      pace,
      ...(block.frame !== undefined && { frame: block.frame }),
    };
  }

  #reach(share: number): void {
    const now = Math.min(MAX_RUNNING_PERCENT, share * 100);
    this.#percent = Math.max(this.#percent ?? 0, Math.round(now * 10) / 10);
  }

  /** Returns the report of 100 percent. Call it only after exit code 0. */
  finished(): MediaProgress {
    this.#percent = 100;
    return { stage: this.stage, percent: 100 };
  }
}

/** Recomputes the speed without the time in which ffmpeg was suspended, which would inflate the estimated time left. */
export function withoutSuspension(block: ProgressBlock, elapsedMs: number, suspendedMs: number): ProgressBlock {
  if (suspendedMs === 0 || elapsedMs <= suspendedMs || !block.outTimeUs) return block;
  return { ...block, speed: Number((block.outTimeUs / 1_000 / (elapsedMs - suspendedMs)).toPrecision(3)) };
}

/** Formats the progress detail. A gateway passes on only this text, so senders and the dashboard rely on its labels. */
function describe(frame: number | undefined, { time, speed, eta }: Pace): string {
  const parts: string[] = [];
  if (frame !== undefined) parts.push(`frame ${frame}`);
  if (time !== undefined) parts.push(`time ${formatTime(time)}`);
  if (speed !== undefined) parts.push(`speed ${speed}x`);
  if (eta !== undefined) parts.push(`eta ${formatTime(eta)}`);
  return parts.join(', ');
}

function finite(text: string): number | undefined {
  if (text === '' || text === 'N/A') return undefined;
  const value = Number(text);
  return Number.isFinite(value) ? value : undefined;
}
