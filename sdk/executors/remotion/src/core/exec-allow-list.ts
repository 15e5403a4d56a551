/**
 * Decides from the text alone which commands a workspace session may run (Remotion workspace ops, exec allowlist).
 *
 * This refuses mistakes and tricks early. It isolates nothing, because `npm run build` runs a script that the project
 * wrote. The container is the wall.
 */
import {
  fileProblem,
  type Refusal,
  readRemotionArguments,
  refuse,
  writeRemotionArguments,
} from './remotion-arguments.js';
import { allowingDash } from './workspace-names.js';

/** Scripts of `npm run`. */
const NPM_SCRIPTS: readonly string[] = ['build', 'render', 'typecheck', 'compositions', 'lint'];
/** Subcommands of `npx remotion`. */
const REMOTION_COMMANDS: readonly string[] = ['render', 'still', 'compositions'];
/** The scripts that hand their arguments to Remotion. The others take none. */
const REMOTION_SCRIPTS: readonly string[] = ['render', 'compositions'];

/** The program that `npx remotion` finds. Where it is missing, npx would ask a registry and wait for a minute. */
const REMOTION = 'node_modules/.bin/remotion';

/** What may run, or why not. */
export type ExecVerdict = { readonly argv: readonly string[] } | Refusal;

/** Judges a command of the op `exec`. */
export function checkExec(command: string, args: readonly string[]): ExecVerdict {
  const [first, name = '', ...rest] = args;
  if (command === 'npm' && first === 'run' && NPM_SCRIPTS.includes(name)) return checkScript(name, rest);
  if (command === 'npx' && first === 'remotion' && REMOTION_COMMANDS.includes(name))
    return withArguments([REMOTION, name], rest);
  return refuse(
    `allowed are "npm run" with ${NPM_SCRIPTS.join(', ')}, and "npx remotion" with ${REMOTION_COMMANDS.join(', ')}`,
  );
}

/** npm reads options anywhere before `--`, for example another shell or folder. So only a `--` may follow the name. */
function checkScript(name: string, [separator, ...rest]: readonly string[]): ExecVerdict {
  if (separator === undefined) return { argv: ['npm', 'run', name] };
  if (separator !== '--') return refuse(`write "--" before the arguments of the script ${name}`);
  if (!REMOTION_SCRIPTS.includes(name)) return refuse(`the script ${name} takes no arguments`);
  return withArguments(['npm', 'run', name, '--'], rest);
}

function withArguments(command: readonly string[], args: readonly string[]): ExecVerdict {
  const read = readRemotionArguments(args);
  return 'code' in read ? read : { argv: [...command, ...writeRemotionArguments(read)] };
}

/** Where renders go. It is Remotion's own choice. */
const OUTPUT_FOLDER = 'out';
/** Flags that would hide the progress, or say where the result goes. */
const OWN_FLAGS: readonly string[] = ['log', 'quiet'];
const OUTPUT_FLAGS: readonly string[] = ['output', 'sequence', 'separate-audio-to'];

/** The command of the op `render` and the file that it makes. */
export type RenderVerdict = { readonly argv: readonly string[]; readonly output: string } | Refusal;

/** Judges the arguments of the op `render`. Flags for the log have no effect, because progress comes from there. */
export function checkRender(composition: string, outputName: string, args: readonly string[]): RenderVerdict {
  const wrongName = outputName === '' ? undefined : fileProblem(String(allowingDash(outputName)));
  if (wrongName !== undefined) return wrongName;
  const target = readRemotionArguments([composition, outputName]);
  if ('code' in target) return target;
  if (/(?:^|\/)\.?$/.test(outputName)) return { code: 'invalid_path', message: 'outputName names a folder' };
  const read = readRemotionArguments(args);
  if ('code' in read) return read;
  if (target.words.length !== 2) return refuse('compositionId and outputName are names, not flags');
  if (read.words.length > 0) return refuse(`${JSON.stringify(read.words[0])} is not a flag`);
  const unwanted = OUTPUT_FLAGS.find((name) => read.flags.has(name));
  if (unwanted !== undefined) return refuse(`a render makes one file, so --${unwanted} is not allowed`);
  const output = `${OUTPUT_FOLDER}/${outputName}`;
  const flags = new Map([...read.flags].filter(([name]) => !OWN_FLAGS.includes(name)));
  return { argv: [REMOTION, 'render', ...writeRemotionArguments({ words: [composition, output], flags })], output };
}
