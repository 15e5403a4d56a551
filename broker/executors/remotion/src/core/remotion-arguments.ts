/**
 * Parses the arguments of Remotion and of npm scripts. Any flag is allowed, because the container is the security
 * boundary and a project can set the same options in its configuration. A path outside the workspace is refused, as the
 * protocol demands.
 */
import { workspacePathProblem } from '@reelhost/sdk/workspace-path';
import { REELBOLT_WORKSPACE } from './image-layout.js';

/** The longest argument, in characters. Properties of a composition may be long. */
const MAX_ARGUMENT = 65_536;
const MAX_ARGUMENTS = 256;

/** Why a command or an argument is rejected. */
export interface Refusal {
  readonly code: 'exec_not_allowed' | 'invalid_path';
  readonly message: string;
}

/** A positional argument, or a flag with the value that follows it. */
export interface Argument {
  /** The flag's name without dashes. Undefined for a positional argument. */
  readonly flag: string | undefined;
  readonly value: string | undefined;
  /** The one or two strings that this argument adds to the program's command line. */
  readonly texts: readonly string[];
}

/**
 * A flag that is dropped from the arguments. ReelBolt's engine sends it with every render, but Remotion has no such
 * option and finds its browser without it.
 */
const IGNORED_FLAG = 'chromium-executable';
/** The flags whose values are never paths. */
const TEXT_FLAGS: ReadonlySet<string> = new Set(['metadata', 'user-agent', 'public-path']);
/**
 * The flags that take no value. Any other flag is assumed to take the next word as its value. A wrong guess matters
 * only to the op `render`, which refuses extra positional arguments.
 */
const SWITCHES: ReadonlySet<string> = new Set(['quiet', 'q', 'muted', 'overwrite', 'sequence']);
const JSON_TEXT = /^\s*['"]?[{[]/;
/** Matches a path that is absolute, starts at a home folder or a drive, is a URL, or contains `..`. */
const OUTSIDE = /^[/\\~]|^[a-z]:[/\\]|^file:|^[a-z]{1,16}:\/\/|(?:^|[/\\])\.\.(?:[/\\]|$)/i;

/** Makes a refusal of an argument or a command. */
export const refuse = (message: string): Refusal => ({ code: 'exec_not_allowed', message });

/** Parses and validates arguments, and keeps their order. */
export function readArguments(args: readonly string[]): readonly Argument[] | Refusal {
  if (args.length > MAX_ARGUMENTS) return refuse(`a command has at most ${MAX_ARGUMENTS} arguments`);
  if (args.some((text) => text.length > MAX_ARGUMENT))
    return refuse(`an argument has at most ${MAX_ARGUMENT} characters`);
  if (args.some((text) => text.includes('\0'))) return refuse('an argument contains a NUL character');
  const read: Argument[] = [];
  for (let at = 0; at < args.length; at += 1) {
    const text = args[at] as string;
    const [, name, flag, attached] = /^(--?([^=]*))(?:=([\s\S]*))?$/.exec(text) ?? [];
    const isBare = flag !== undefined && attached === undefined;
    const takesNext = isBare && !SWITCHES.has(flag) && args[at + 1]?.startsWith('-') === false;
    if (takesNext) at += 1;
    if (flag === IGNORED_FLAG) continue;
    const given = flag === undefined || takesNext ? args[at] : attached;
    const isText = given === undefined || TEXT_FLAGS.has(flag ?? '') || JSON_TEXT.test(given);
    const value = isText ? given : relative(given);
    if (!isText && OUTSIDE.test(value as string))
      return { code: 'invalid_path', message: `${JSON.stringify(given.slice(0, 200))} is outside the workspace` };
    const texts = attached === undefined ? [name, value].filter((each) => each !== undefined) : [`${name}=${value}`];
    read.push({ flag, value, texts });
  }
  return read;
}

/**
 * Makes a path under `/workspace` relative. ReelBolt's agents assume that mount point, but not every session has it.
 */
function relative(path: string): string {
  const isInside = path === REELBOLT_WORKSPACE || path.startsWith(`${REELBOLT_WORKSPACE}/`);
  return isInside ? `.${path.slice(REELBOLT_WORKSPACE.length)}` : path;
}

/** Returns why a path may not be used, or undefined if it may. */
export function fileProblem(path: string): Refusal | undefined {
  const problem = workspacePathProblem(path);
  return problem && { code: 'invalid_path', message: `${JSON.stringify(path.slice(0, 200))}: ${problem.message}` };
}
