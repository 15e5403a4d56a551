/** Recognizes a queued command whose program is a Python that reads `PYTHONPATH` and runs a `sitecustomize`. */
import { basename } from 'node:path';
import { runScript } from '@reelhost/daemon/platform/fixed-script';

const PYTHON = /^(?:python|pypy)(?:\d[\d.]*[dmt]?)?$/;
/** Matches `-E`, `-I` and `-S`, also in a group. What follows `-c`, `-m`, `-W` or `-X` in a group is its value. */
const IGNORES_US = /^-[^-cmWX]*[EIS]/;
const ENDS_OPTIONS = /^(?:[^-]|--?$|-[^-WX]*[cm])/;
const TAKES_VALUE = /^(?:-[^-cmWX]*[WX]|--check-hash-based-pycs)$/;
/** A child reads the script, because on a hung mount this process would block other jobs. */
const FIRST_LINE = 'cd "$1" && head -c 256 -- "$(PATH=$3 command -v -- "$2")" | head -n 1 >&2';

/** Whether the command is such a Python, or a `.py` file whose first line starts one. @throws the reason of `signal` */
export async function startsPython(
  command: readonly string[],
  cwd: string,
  path: string,
  signal: AbortSignal,
): Promise<boolean> {
  const [program = ''] = withoutEnv(command);
  if (!program.endsWith('.py')) return isPython(command);
  const { stderr: line } = await runScript(FIRST_LINE, [cwd, program, path], signal);
  return line.startsWith('#!') && isPython(line.slice(2).trim().split(/\s+/));
}

export function isPython(command: readonly string[]): boolean {
  const [program = '', ...args] = withoutEnv(command);
  if (!PYTHON.test(basename(program))) return false;
  for (const [at, word] of args.entries()) {
    if (TAKES_VALUE.test(args[at - 1] ?? '')) continue;
    if (IGNORES_US.test(word)) return false;
    if (ENDS_OPTIONS.test(word)) break;
  }
  return true;
}

/** Drops a leading `env NAME=VALUE`, as a line of a batch has it, unless that sets one of Python's own variables. */
function withoutEnv(command: readonly string[]): readonly string[] {
  if (basename(command[0] ?? '') !== 'env') return command;
  const programAt = command.findIndex((word, at) => at > 0 && !/^\w+=/.test(word));
  const setsOwn = command.slice(0, programAt).some((word) => word.startsWith('PYTHON'));
  return programAt < 0 || setsOwn ? [] : command.slice(programAt);
}
