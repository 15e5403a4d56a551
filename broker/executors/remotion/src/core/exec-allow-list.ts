/**
 * Decides from a command's text alone whether a workspace session may run it. The rules are in the section "Remotion
 * workspace ops, exec allowlist" of ReelBolt's runner protocol.
 *
 * The check rejects mistakes and tricks early. It provides no isolation, because `npm run build` runs a script that the
 * project wrote. The container is the security boundary.
 */
import { LAYOUT_CHECK } from './image-layout.js';
import { type Argument, fileProblem, type Refusal, readArguments, refuse } from './remotion-arguments.js';
import { allowingDash } from './workspace-names.js';

/** Scripts of `npm run`. */
const NPM_SCRIPTS: readonly string[] = ['build', 'render', 'typecheck', 'compositions', 'lint'];
/** Subcommands of `npx remotion`. */
const REMOTION_COMMANDS: readonly string[] = ['render', 'still', 'compositions'];
const LAYOUT_CHECK_ARGUMENT = /^--[a-z][a-z-]{0,30}=[\w.,-]{1,200}$/;
const MAX_LAYOUT_CHECK_ARGUMENTS = 8;

/**
 * The program behind `npx remotion`. It is run directly, because if it is missing, npx waits a minute for a registry.
 */
const REMOTION = 'node_modules/.bin/remotion';

/** A command that may run. */
export interface Allowed {
  readonly argv: readonly string[];
  /**
   * Whether a render prints its progress. `printed`: it does. `unwanted`: it does, although the caller asked for
   * silence. `possible`: that depends on the project's script.
   */
  readonly progress?: 'printed' | 'unwanted' | 'possible';
  /** A file that the image must have. */
  readonly needs?: string;
}

/** Validates a command of the op `exec`. */
export function checkExec(command: string, args: readonly string[]): Allowed | Refusal {
  const [first, name = '', ...rest] = args;
  if (command === 'npm' && first === 'run' && NPM_SCRIPTS.includes(name)) return checkScript(name, rest);
  if (command === 'npx' && first === 'remotion' && REMOTION_COMMANDS.includes(name)) {
    const read = readArguments(rest);
    if ('code' in read) return read;
    return name === 'render' ? renderWithProgress(read) : { argv: [REMOTION, name, ...textsOf(read)] };
  }
  if (command === 'node' && first === LAYOUT_CHECK) return checkLayoutCheck(args.slice(1));
  return refuse(
    `allowed are "npm run" with ${NPM_SCRIPTS.join(', ')}, and "npx remotion" with ${REMOTION_COMMANDS.join(', ')}`,
  );
}

/**
 * Validates the arguments of `npm run NAME`. If there are any, the first must be `--`, because npm reads its own
 * options anywhere before that, and they could choose another shell or folder.
 */
function checkScript(name: string, [separator, ...rest]: readonly string[]): Allowed | Refusal {
  if (separator !== undefined && separator !== '--')
    return refuse(`write "--" before the arguments of the script ${name}`);
  const read = readArguments(rest);
  if ('code' in read) return read;
  const argv = ['npm', 'run', name, ...(read.length > 0 ? ['--', ...textsOf(read)] : [])];
  return name === 'render' ? { argv, progress: 'possible' } : { argv };
}

function checkLayoutCheck(args: readonly string[]): Allowed | Refusal {
  if (args.length > MAX_LAYOUT_CHECK_ARGUMENTS || !args.every((text) => LAYOUT_CHECK_ARGUMENT.test(text)))
    return refuse(`the layout check takes at most ${MAX_LAYOUT_CHECK_ARGUMENTS} arguments of the form --name=value`);
  return { argv: ['node', LAYOUT_CHECK, ...args], needs: LAYOUT_CHECK };
}

/**
 * Builds a render command that prints progress, because a silent render would look stalled. It drops the flags that
 * silence Remotion, and always passes `--log`, which overrides the log level in the project's configuration.
 */
function renderWithProgress(read: readonly Argument[]): Allowed {
  const isQuiet = ({ flag, value }: Argument): boolean =>
    flag === 'quiet' || flag === 'q' || (flag === 'log' && value === 'error');
  const kept = read.filter((each) => !isQuiet(each));
  const log = kept.some(({ flag }) => flag === 'log') ? [] : ['--log=info'];
  const progress = kept.length < read.length ? 'unwanted' : 'printed';
  return { argv: [REMOTION, 'render', ...textsOf(kept), ...log], progress };
}

function textsOf(read: readonly Argument[]): string[] {
  return read.flatMap(({ texts }) => texts);
}

/** The folder for renders, which is also Remotion's default. */
const OUTPUT_FOLDER = 'out';
/** Flags that say where the result goes. */
const OUTPUT_FLAGS: readonly string[] = ['output', 'sequence', 'separate-audio-to'];

/** Validates the arguments of the op `render`. In the result, `output` is the file that the render writes. */
export function checkRender(
  composition: string,
  outputName: string,
  args: readonly string[],
): (Allowed & { readonly output: string }) | Refusal {
  const wrongName = outputName === '' ? undefined : fileProblem(String(allowingDash(outputName)));
  if (wrongName !== undefined) return wrongName;
  if ([composition, outputName].some((name) => name === '' || name.startsWith('-')))
    return refuse('compositionId and outputName are names, not flags');
  if (/(?:^|\/)\.?$/.test(outputName)) return { code: 'invalid_path', message: 'outputName names a folder' };
  const output = `${OUTPUT_FOLDER}/${outputName}`;
  const read = fileProblem(composition) ?? readArguments([composition, output, ...args]);
  if ('code' in read) return read;
  const word = read.slice(2).find(({ flag }) => flag === undefined);
  if (word !== undefined) return refuse(`${JSON.stringify(word.value)} is not a flag`);
  const unwanted = read.find(({ flag = '' }) => OUTPUT_FLAGS.includes(flag));
  if (unwanted !== undefined) return refuse(`a render makes one file, so --${unwanted.flag} is not allowed`);
  return { ...renderWithProgress(read), output };
}
