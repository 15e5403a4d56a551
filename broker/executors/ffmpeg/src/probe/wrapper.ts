/**
 * Finds the real program behind a wrapper script or the shim of a package manager (mise, asdf, Snap). A sandbox has no
 * shell and no package manager, so only the real program can start there.
 *
 * The wrapper is run once, and /proc shows which program it starts and which arguments and variables it adds. Jobs then
 * start that program directly, with the same additions. An arbitrary wrapper could behave differently on each run, so
 * only known shims, and scripts that use nothing but constant values, are bypassed.
 */
import { closeSync, existsSync, openSync, readFileSync, readlinkSync, readSync, realpathSync, statSync } from 'node:fs';
import { basename, isAbsolute, join, normalize } from 'node:path';
import { processTable } from '@reelhost/daemon/platform/processes';
import { runChild } from '@reelhost/session-ops/process/child';
import { MARKER_VARIABLE } from '@reelhost/session-ops/process/marker';
import { SLOW_PROBE_TIMEOUT_MS } from '@reelhost/session-ops/sandbox/probe-limit';
import { LIBRARY_FOLDERS } from '@reelhost/session-ops/sandbox/system-paths';

export type Tool = 'ffmpeg' | 'ffprobe';

/** How to start a program. */
export interface Launch {
  readonly program: string;
  /** The arguments that precede the job's own. */
  readonly argv: readonly string[];
  /** The variables that override the job's environment. */
  readonly variables: Readonly<Record<string, string>>;
}

interface Trace extends Launch {
  /** Whether the wrapper's own process has become the program, so that no parent waits for it. */
  readonly isLeader: boolean;
}

const MAX_SCRIPT_BYTES = 65_536;
/** Arguments that make each tool print without end, so that it still runs when its first output arrives. */
const ENDLESS: Readonly<Record<Tool, readonly string[]>> = {
  ffmpeg: ['-f', 's16le', '-i', '/dev/zero', '-f', 's16le', 'pipe:1'],
  ffprobe: ['-f', 's16le', '-i', '/dev/zero', '-show_packets'],
};
/** Matches the variables that a shim needs to find the user's installation. */
const FOR_SHIMS = /^(?:HOME|PATH|USER|XDG_\w+|(?:MISE|ASDF)_\w+)$/;
/** Matches the variables that shells and package managers set for their own use. */
const BOOKKEEPING = /^(?:_|PATH|PWD|OLDPWD|SHLVL|_*MISE_\w+|ASDF_\w+)$/;
const LIBRARY_PATH = 'LD_LIBRARY_PATH';
/**
 * Matches the folders that a wrapper may add to the library path. The sandbox exposes them to every job, so none may
 * hold private data, as a home and /var/lib do.
 */
const LIBRARY_FOLDER = /(?<!^\/var)\/lib(?:32|64)?(?:\/|$)|^\/(?:opt|snap|var\/lib\/snapd)\/[^/]/;
/** A word in which the shell expands nothing, with its quotes. */
const CONSTANT = /(?:"[^"$`\\]*"|'[^']*'|[\p{L}\p{N}_@%+=:,./-])+/gu;
const ASSIGNMENT = /^\w+=/;
const SHELL = /^#!\s*\S*\/(?:env\s+)?(?:ba|da|z|k)?sh(?:\s+-[eu]+)?\s*$/;
/** Shell commands that do nothing but start the program that follows them. */
const STARTERS = ['exec', 'command', 'env', '/usr/bin/env'];
const MANAGERS = ['asdf', 'mise', 'snap'];
const MANAGER_WORDS = ['exec', 'x', 'run', '--'];

/** Whether the file begins with `#!`. */
export function isScript(path: string): boolean {
  const head = Buffer.alloc(2);
  try {
    const file = openSync(path, 'r');
    readSync(file, head, 0, head.length, 0);
    closeSync(file);
  } catch {
    // A file that is executable but unreadable can only be a binary.
  }
  return head.toString('latin1') === '#!';
}

/** The part of the executor's environment that a wrapper gets. */
export function shimVariables(variables: Readonly<Record<string, string | undefined>>): Record<string, string> {
  const entries = Object.entries(variables).filter(([name]) => FOR_SHIMS.test(name));
  return Object.fromEntries(entries.filter((entry): entry is [string, string] => entry[1] !== undefined));
}

/**
 * Returns the folders of a wrapper's LD_LIBRARY_PATH, which the sandbox must expose. It omits the system's library
 * folders, because they are exposed already, and bubblewrap cannot mount onto a link such as /lib.
 */
export function libraryFolders({ variables }: Launch): string[] {
  const folders = variables[LIBRARY_PATH]?.split(':') ?? [];
  return folders.filter((folder) => !LIBRARY_FOLDERS.some((shown) => normalize(`${folder}/`).startsWith(`${shown}/`)));
}

/**
 * Finds out how to start the real program without its wrapper. If that is not possible, returns the reason as a phrase
 * that follows the wrapper's name, such as "passes a path to ffmpeg".
 */
export async function unwrap(
  tool: Tool,
  wrapper: string,
  env: Readonly<Record<string, string>>,
  marker: string,
): Promise<Launch | string> {
  const named = isScript(wrapper) ? namedProgram(tool, constantCommand(wrapper) ?? [], env) : wrapper;
  const doesMore = `does more than start ${tool} with constant settings`;
  if (named === undefined) return doesMore;
  const seen = await trace(wrapper, ENDLESS[tool], env, marker);
  if (seen === undefined || !(basename(seen.program).includes(tool) || isSameInode(seen.program, wrapper)))
    return `does not show which ${tool} it starts`;
  if (!isSameInode(named, seen.program) && !(isManager(named) && seen.isLeader)) return doesMore;
  const { program, argv } = seen;
  const variables: Record<string, string> = {};
  for (const [name, value] of Object.entries(seen.variables)) {
    if (value === env[name] || name === MARKER_VARIABLE || BOOKKEEPING.test(name)) continue;
    if (name === LIBRARY_PATH) {
      // Drop empty and relative entries, because they would load libraries from the job's own folder.
      const folders = value.split(':').filter((folder) => isAbsolute(folder));
      const other = folders.find((folder) => !LIBRARY_FOLDER.test(normalize(folder)));
      if (other !== undefined) return `loads libraries from ${other}, which is no "lib" folder`;
      if (folders.length > 0) variables[name] = folders.join(':');
      continue;
    }
    // Drop a snap's other variables, because they describe its own container, which our sandbox replaces.
    if (program.startsWith('/snap/')) continue;
    if (value.includes('/')) return `sets ${name} to a path`;
    variables[name] = value;
  }
  if (argv.some((word) => word.includes('/'))) return `passes a path to ${tool}`;
  return { program, argv, variables };
}

/**
 * Returns the program and arguments that a shell script runs. Returns undefined if the script does more than set
 * constant variables and run one constant command that ends in `"$@"`.
 */
function constantCommand(path: string): string[] | undefined {
  if (statSync(path).size > MAX_SCRIPT_BYTES) return undefined;
  const [first = '', ...rest] = readFileSync(path, 'utf8').split('\n');
  const code = rest.map((line) => line.trim()).filter((line) => line !== '' && !line.startsWith('#'));
  const lines = code.join('\n').replaceAll('\\\n', ' ').split('\n');
  const command = /^(.*) "\$(?:@|\{@\})"$/.exec(lines.pop() ?? '')?.[1];
  if (!SHELL.test(first) || command === undefined || !lines.every(isSetting)) return undefined;
  const words = constantWords(command);
  return words?.slice(words.findIndex((word) => !ASSIGNMENT.test(word) && !STARTERS.includes(word)));
}

function isSetting(line: string): boolean {
  if (/^set -[eu]*(?:o pipefail)?$/.test(line)) return true;
  const words = constantWords(line);
  return words !== undefined && (words[0] === 'export' || words.every((word) => ASSIGNMENT.test(word)));
}

/** Splits a line into words without their quotes. Returns undefined if it has anything but constant words. */
function constantWords(line: string): string[] | undefined {
  if (line.replace(CONSTANT, '').trim() !== '') return undefined;
  return line.match(CONSTANT)?.map((word) => word.replace(/["']/g, ''));
}

/**
 * Returns the file that a script's command starts, if that is the tool's binary or a package manager. Any other
 * program, such as `flock` or a second wrapper, must not be bypassed, because it may hold a lock or set a limit.
 */
function namedProgram(
  tool: Tool,
  [name = '', ...rest]: readonly string[],
  env: Launch['variables'],
): string | undefined {
  const folders = isAbsolute(name) ? ['/'] : (env['PATH'] ?? '').split(':');
  const file = folders.map((folder) => join(folder, name)).find((path) => isAbsolute(path) && existsSync(path));
  if (name === '' || file === undefined) return undefined;
  if (isManager(file))
    return rest.every((word) => MANAGER_WORDS.includes(word) || word.includes(tool)) ? file : undefined;
  return basename(file).includes(tool) && !isScript(file) ? file : undefined;
}

function isManager(path: string): boolean {
  return MANAGERS.includes(basename(realpathSync(path)));
}

async function trace(
  program: string,
  argv: readonly string[],
  env: Readonly<Record<string, string>>,
  marker: string,
): Promise<Trace | undefined> {
  let seen: Trace | undefined;
  let onOutput = (): void => undefined;
  await runChild({
    program,
    argv,
    cwd: '/',
    env,
    marker,
    timeoutMs: SLOW_PROBE_TIMEOUT_MS,
    killAfterMs: 500,
    onStarted(pid, stop) {
      onOutput = () => {
        seen ??= innermost(pid, argv);
        stop('bound');
      };
    },
    onStdout: () => onOutput(),
  });
  return seen;
}

/**
 * Finds the innermost process with these arguments among `leader` and its descendants. There can be several, because a
 * wrapper that does not `exec` has the same arguments as its child.
 */
function innermost(leader: number, argv: readonly string[]): Trace | undefined {
  const table = [...processTable()];
  const family = [leader];
  for (const pid of family) family.push(...table.filter(([, { parent }]) => parent === pid).map(([child]) => child));
  const launches = family.map((pid) => launchOf(pid, argv));
  const last = launches.findLast((launch) => launch !== undefined);
  return last && { ...last, isLeader: last === launches[0] };
}

function launchOf(pid: number, own: readonly string[]): Launch | undefined {
  try {
    const read = (name: string): string[] => readFileSync(`/proc/${pid}/${name}`, 'utf8').split('\0').slice(0, -1);
    const words = read('cmdline');
    const program = readlinkSync(`/proc/${pid}/exe`);
    // Compare the program's inode too, because for a process in a container the same path may be another program.
    if (words.slice(-own.length).join('\0') !== own.join('\0') || !isSameInode(program, `/proc/${pid}/exe`))
      return undefined;
    const pairs = read('environ').map((pair) => [pair.slice(0, pair.indexOf('=')), pair.slice(pair.indexOf('=') + 1)]);
    return { program, argv: words.slice(1, -own.length), variables: Object.fromEntries(pairs) };
  } catch {
    // The process has ended or belongs to another user, or this system has no /proc.
    return undefined;
  }
}

function isSameInode(one: string, other: string): boolean {
  const [a, b] = [statSync(one), statSync(other)];
  return a.dev === b.dev && a.ino === b.ino;
}
