/**
 * Finds out how an ffmpeg command uses the standard streams. This must also work for commands that the validator
 * refuses.
 */
import { isStdin, isStdout } from '@reelhost/daemon/encodes/local-run';

/** An argument that may name a file, with its index in `argv` and the format that a preceding `-f` has set. */
export interface Operand {
  readonly at: number;
  readonly name: string;
  readonly isInput: boolean;
  readonly format: string | undefined;
}

/** Matches a filter, or a target of the tee muxer, that writes to standard output. */
const NESTED_STDOUT =
  /(?:\b(?:file|stats_file|f|x?psnr|ssim|vmafmotion)='?|[\]|])(?:-|pipe\\{0,4}:1?|\/dev\/stdout)(?:$|[':,;[|\s])/;

/** Returns the arguments that may name a file: all except the names of options, so the options' values are included. */
export function operandsOf(argv: readonly string[]): Operand[] {
  let format: string | undefined;
  return argv.flatMap((name, at) => {
    const before = argv[at - 1];
    if (before === '-f') format = name;
    if (/^-./.test(name) && before !== '-i') return [];
    const operand = { at, name, isInput: before === '-i', format: before === '-progress' ? undefined : format };
    if (operand.isInput) format = undefined;
    return [operand];
  });
}

/** Which streams the command reads and writes. */
export function streamsOf(argv: readonly string[]): { stdin: boolean; stdout: boolean } {
  const operands = operandsOf(argv);
  const prints = ({ name, isInput, format }: Operand): boolean =>
    (!isInput && isStdout(name) && format !== 'null') || NESTED_STDOUT.test(name);
  return {
    stdin: operands.some(({ name, isInput }) => isInput && isStdin(name)),
    stdout: !hasSource(argv) || operands.some(prints),
  };
}

/**
 * Whether the command has an input or a filter graph. Without one, ffmpeg only prints information, as for -encoders.
 */
export function hasSource(argv: readonly string[]): boolean {
  return argv.some((word) => /^-(?:i$|\/?(?:filter_complex|lavfi))/.test(word));
}

/**
 * Whether the command sets ffmpeg's log level below `info`. `run` can then stay quiet too, because a script that sets
 * such a level may treat any printed text as a problem.
 */
export function isQuiet(argv: readonly string[]): boolean {
  const at = argv.findLastIndex((word) => word === '-v' || word === '-loglevel');
  const level = at < 0 ? 'info' : (argv[at + 1] ?? '');
  return /(?:quiet|panic|fatal|error|warning)$/.test(level) || Number(level) < 32;
}
