/**
 * Finds processes by a variable in their environment. Other users' processes cannot be read. macOS also hides the
 * environment of Apple's own programs, such as /bin/sh, and its ps(1) hides that of a process which has set its title.
 */
import { readProcFile } from './proc-file.js';
import { pidsInProc, processMark } from './processes.js';
import { psLines } from './ps.js';

/** A living process, and the value of its variable. */
export interface ProcessVariable {
  readonly pid: number;
  readonly value: string;
}

/**
 * The processes whose variable `name` begins with `prefix`. Without /proc, a value ends at its first space.
 * @param among the pids to search; default: all
 * @param isUnrelated returns true for a process that need not be read
 */
export function processesWithVariable(
  name: string,
  prefix: string,
  among?: readonly number[],
  isUnrelated?: (pid: number) => boolean,
): ProcessVariable[] {
  if (process.platform !== 'linux') return foundByPs(name, prefix, among).filter(({ pid }) => !isUnrelated?.(pid));
  return (among ?? pidsInProc()).flatMap((pid) => {
    const value = isUnrelated?.(pid) ? undefined : valueIn(environmentInProc(pid), '\0', name, prefix);
    return value === undefined || processMark(pid) === null ? [] : { pid, value };
  });
}

function environmentInProc(pid: number): string {
  try {
    return `\0${readProcFile(pid, 'environ')}`;
  } catch {
    return ''; // It belongs to another user, or has ended.
  }
}

/**
 * Searches the output of `ps -E`, which appends the environment to the arguments. The arguments are cut off first,
 * because one may look like a variable.
 */
function foundByPs(name: string, prefix: string, among?: readonly number[]): ProcessVariable[] {
  const candidates = [...commandLines(among, ['-E'])].filter(([, line]) => line.includes(` ${name}=${prefix}`));
  const withoutEnvironment = commandLines(candidates.map(([pid]) => pid));
  return candidates.flatMap(([pid, line]) => {
    const words = withoutEnvironment.get(pid);
    // Skip the process if it has ended or started another program since the first ps call, or if ps has failed.
    if (words === undefined || !line.startsWith(words)) return [];
    const value = valueIn(line.slice(words.length), ' ', name, prefix);
    return value === undefined ? [] : { pid, value };
  });
}

function commandLines(pids: readonly number[] | undefined, options: readonly string[] = []): Map<number, string> {
  const lines = psLines(['pid', 'command'], pids, options);
  return new Map(lines.map((line) => [Number.parseInt(line, 10), line.replace(/^ *\d+ /, '')]));
}

function valueIn(environment: string, separator: string, name: string, prefix: string): string | undefined {
  const start = `${separator}${name}=`;
  const at = environment.indexOf(start + prefix);
  return at === -1 ? undefined : environment.slice(at + start.length).split(separator, 1)[0];
}
