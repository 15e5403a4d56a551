/**
 * Finds out how an ffmpeg command uses the standard streams. This must also work for commands that the validator
 * refuses.
 */
import { isStdin, isStdout } from '@reelhost/daemon/local-run';

/** An argument that may name a file, and the -f before it. */
export interface Operand {
  readonly at: number;
  readonly name: string;
  readonly isInput: boolean;
  readonly format: string | undefined;
}

/** Matches a filter, or a target of the tee muxer, that writes to standard output. */
const NESTED_STDOUT =
  /(?:\b(?:file|stats_file|f|x?psnr|ssim|vmafmotion)='?|[\]|])(?:-|pipe\\{0,4}:1?|\/dev\/stdout)(?:$|[':,;[|\s])/;

/** Returns each argument that is not an option, including the values of options. */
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

/** Whether the command lowers the log level. A script that does so may treat any printed text as a problem. */
export function isQuiet(argv: readonly string[]): boolean {
  const at = argv.findLastIndex((word) => word === '-v' || word === '-loglevel');
  const level = at < 0 ? 'info' : (argv[at + 1] ?? '');
  return /(?:quiet|panic|fatal|error|warning)$/.test(level) || Number(level) < 32;
}
