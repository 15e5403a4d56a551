/** Classifies a failed op, and finds what its runner lacks, so that the work can require that of the next runner. */
import { failureReason } from '@reelhost/media';
import type { PlaceEvent } from '../core/next-place.js';
import type { Json } from '../gateway/gateway-api.js';

/** Capabilities that the next runner must have: `names` are added to the list `list` in the work's `requires`. */
export interface Need {
  readonly list: 'encoders' | 'hardwareEncoders' | 'filters' | 'ops';
  readonly names: readonly string[];
}

/**
 * Returns the GPU encoders and the `lib…` encoders in an ffmpeg command, because a runner may lack them. Any other name
 * is a built-in encoder or just a codec.
 */
export function encodersOf(argv: readonly string[]): { onGpu: string[]; libraries: string[] } {
  const outputs = argv.slice(argv.lastIndexOf('-i') + 1);
  const codecs = outputs.filter((_word, at) => /^-(?:c|[vas]?codec)(?::|$)/.test(outputs[at - 1] ?? ''));
  return {
    onGpu: codecs.filter((name) => /_(?:nvenc|qsv|vaapi|videotoolbox)$/.test(name)),
    libraries: codecs.filter((name) => name.startsWith('lib')),
  };
}

/**
 * Infers from an op's `answer` which capability its runner lacks, if any. A wrong guess moves the work to another
 * runner needlessly, but only once, because the work never moves twice for the same need.
 */
export function needOf(op: string, { argv }: Json, answer: Json): Need | undefined {
  const { code } = (answer['error'] ?? {}) as Json;
  const { exitCode, stderrTail = '' } = (answer['result'] ?? {}) as Json;
  if (code === 'unsupported_op') return { list: 'ops', names: [op] };
  if (op !== 'ffmpeg' || exitCode === 0 || !Array.isArray(argv)) return undefined;
  if (code !== undefined && code !== 'argv_not_allowed') return undefined;
  const { onGpu, libraries } = encodersOf(argv.map(String));
  const reason = failureReason(String(stderrTail)) ?? '';
  const [, what, name = ''] =
    /(Unknown encoder|No such filter|Unrecognized option):? '([\w:-]{1,64})'/.exec(reason) ?? [];
  if (what === 'No such filter') return { list: 'filters', names: [name] };
  if (what === undefined && code === undefined) return undefined;
  if (onGpu.length > 0) return { list: 'hardwareEncoders', names: onGpu };
  if (what === 'Unknown encoder') return { list: 'encoders', names: [name] };
  // Treat an unrecognised option as a missing `lib…` encoder, because ffmpeg rejects such an encoder's options before
  // it notices that the encoder is missing.
  return what !== undefined && libraries.length > 0 ? { list: 'encoders', names: libraries } : undefined;
}

/** Returns `requires` with the need added, or undefined if it already includes the need. */
export function withNeed(requires: Json, { list, names }: Need): Json | undefined {
  const known = Array.isArray(requires[list]) ? (requires[list] as unknown[]) : [];
  const added = names.filter((name) => !known.includes(name));
  return added.length === 0 ? undefined : { ...requires, [list]: [...known, ...added] };
}

/**
 * Returns an op's failure, or undefined after a success. A non-zero exit code is a failure only for a task, because the
 * caller handles those of other programs.
 */
export function opFailureOf(
  op: string,
  answer: Json,
  tries: number,
  isTheTask: boolean,
): { readonly event: PlaceEvent; readonly code: string; readonly message: string } | undefined {
  if (answer['ok'] === true) {
    const { exitCode, stderrTail = 'its program has failed' } = (answer['result'] ?? {}) as Json;
    if (!isTheTask || typeof exitCode !== 'number' || exitCode === 0) return undefined;
    return { event: { type: 'taskFailed', exitCode }, code: `exit_${exitCode}`, message: String(stderrTail) };
  }
  const error = (answer['error'] ?? {}) as Json;
  const [code, retryable, notStarted] = [
    String(error['code']),
    error['retryable'] === true,
    error['notStarted'] === true,
  ];
  const event = { type: 'opFailed', op, code, retryable, notStarted, tries, isTheTask } as const;
  return { event, code, message: String(error['message']) };
}
