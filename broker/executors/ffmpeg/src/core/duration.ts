/**
 * Estimates how long the output of an ffmpeg argv will be. Only the percentage depends on it, so a wrong guess never
 * fails an op. Without a reasonable guess the answer is `undefined`, and progress has no percentage.
 */
import { timeUs } from './argv/time.js';

/** Filters after which the length of an input says nothing about the length of the output. */
const LENGTH_CHANGING =
  /(^|[\],;[\s])(concat|xfade|acrossfade|loop|aloop|tpad|apad|setpts|asetpts|atempo|select|aselect|trim|atrim|reverse|areverse|minterpolate|movie|amovie)(=|[\s,;[@]|$)/;

/** Parses a time into microseconds. Returns undefined if it is invalid or negative. */
export function parseDurationUs(text: string): number | undefined {
  const us = timeUs(text);
  return us !== undefined && us >= 0 ? us : undefined;
}

/**
 * Returns the output length that the argv sets, in microseconds: -t, or else -to minus -ss. Only the options after the
 * last -i count, because earlier ones apply to inputs. If an option is repeated, its last value is used.
 */
export function durationFromArgv(argv: readonly string[]): number | undefined {
  const lastInput = argv.lastIndexOf('-i');
  const output = argv.slice(lastInput === -1 ? 0 : lastInput + 2);
  const length = optionUs(output, '-t');
  if (length !== undefined) return length;
  const until = optionUs(output, '-to');
  if (until === undefined) return undefined;
  return Math.max(0, until - (optionUs(output, '-ss') ?? 0)) || undefined;
}

/** Returns the frame limit that the argv's last `-frames:v` or `-vframes` sets. */
export function framesFromArgv(argv: readonly string[]): number | undefined {
  const frames = Number(argv.findLast((_word, at) => ['-frames:v', '-vframes'].includes(argv[at - 1] ?? '')));
  return frames > 0 ? frames : undefined;
}

/**
 * Estimates the output's length from `inputUs`, the lengths of the inputs in the order of their -i options. Returns
 * undefined if a filter or a loop may change the length.
 */
export function durationFromInputs(
  argv: readonly string[],
  inputUs: readonly (number | undefined)[],
): number | undefined {
  if (argv.includes('-stream_loop') || argv.includes('-loop') || argv.some((part) => LENGTH_CHANGING.test(part)))
    return undefined;
  let longest: number | undefined;
  let index = 0;
  let from = 0;
  for (let at = argv.indexOf('-i'); at !== -1; at = argv.indexOf('-i', at + 2)) {
    const options = argv.slice(from, at);
    const own = inputUs[index];
    const capped = optionUs(options, '-t');
    if (own !== undefined || capped !== undefined) {
      const rest = own === undefined ? Number.POSITIVE_INFINITY : own - (optionUs(options, '-ss') ?? 0);
      const length = Math.min(rest, capped ?? Number.POSITIVE_INFINITY);
      if (Number.isFinite(length) && length > 0) longest = Math.max(longest ?? 0, length);
    }
    index += 1;
    from = at + 2;
  }
  if (longest === undefined) return undefined;
  const skipped = optionUs(argv.slice(from), '-ss') ?? 0;
  return longest > skipped ? longest - skipped : undefined;
}

/** Collects the `Duration:` lines that ffmpeg logs for its inputs. Buffers one line at most. */
export class InputDurations {
  readonly found: (number | undefined)[] = [];
  #rest = '';

  /** Parses the next piece of the log. Returns whether it has added a duration to `found`. */
  feed(text: string): boolean {
    if (this.found.length >= 64) return false;
    const before = this.found.length;
    const lines = (this.#rest + text).split('\n');
    this.#rest = (lines.pop() ?? '').slice(-512);
    for (const line of lines) {
      const match = /^(?:\[info\] )? {2}Duration: (N\/A|[\d:.]+), /.exec(line);
      if (match) this.found.push(match[1] === 'N/A' ? undefined : parseDurationUs(match[1] ?? ''));
    }
    return this.found.length > before;
  }
}

function optionUs(options: readonly string[], name: string): number | undefined {
  const at = options.lastIndexOf(name);
  return at === -1 ? undefined : parseDurationUs(options[at + 1] ?? '');
}
