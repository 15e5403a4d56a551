/** Lists the living processes: from /proc, or else with the ps(1) of macOS. */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { basename } from 'node:path';

export interface ListedProcess {
  readonly pid: number;
  readonly group: number;
  readonly parent?: number;
  /** The process's session id. The ps of macOS reveals it only for the leader of a session. */
  readonly session?: number | undefined;
  readonly name: string;
  /**
   * Whether the process's environment has a variable that starts with this text. On Linux the text also matches inside
   * a variable. Always false for another user's process, and on macOS for Apple's own programs.
   */
  hasVariable(beginning: string): boolean;
}

/** Lists the processes. Returns undefined if /proc has the pids of another namespace, or if ps or the listing fails. */
export function listProcesses(): ListedProcess[] | undefined {
  const self = orElse(() => readlinkSync('/proc/self'), undefined);
  if (self === undefined) return orElse(listedByPs, undefined);
  if (self !== String(process.pid)) return undefined;
  return orElse(() => readdirSync('/proc').flatMap((name) => (Number(name) > 1 && living(+name)) || []), undefined);
}

/**
 * Lists the processes with the ps of macOS. Its `-E`, which Linux's ps rejects, appends the environment to the command.
 * The column `ucomm` is not used, because it does not escape a newline.
 */
function listedByPs(): ListedProcess[] {
  const lines = ps('-A', '-E', '-o', 'pid=,ppid=,pgid=,state=,command=').split('\n');
  return lines.flatMap((line) => {
    const [, pid, parent, group, state, command] = /^ *(\d+) +(\d+) +(\d+) ([^Z\s]\S*) +(.*)$/s.exec(line) ?? [];
    if (pid === undefined || command === undefined) return [];
    return {
      pid: Number(pid),
      group: Number(group),
      parent: Number(parent),
      session: state?.includes('s') ? Number(pid) : undefined,
      name: basename(command.split(' ', 1)[0] ?? ''),
      hasVariable: (beginning) => command.includes(beginning) && afterArguments(pid, command).includes(` ${beginning}`),
    };
  });
}

/**
 * Returns the environment part of a line of `ps -E`, without the arguments, which may look like variables. It is empty
 * if the process has ended or started another program meanwhile.
 */
function afterArguments(pid: string, command: string): string {
  const words = orElse(() => ps('-p', pid, '-o', 'command=').slice(0, -1), undefined);
  return words !== undefined && command.startsWith(words) ? command.slice(words.length) : '';
}

function ps(...args: string[]): string {
  return execFileSync('/bin/ps', args, {
    encoding: 'utf8',
    env: {},
    stdio: ['ignore', 'pipe', 'ignore'],
    maxBuffer: Number.POSITIVE_INFINITY,
  });
}

function living(pid: number): ListedProcess | undefined {
  const stat = read(pid, 'stat');
  const end = stat.lastIndexOf(')');
  const [state, parent, group, session] = stat.slice(end + 2).split(' ');
  if (stat === '' || state === 'Z' || state === 'X') return undefined;
  const name = stat.slice(stat.indexOf('(') + 1, end);
  return {
    pid,
    group: Number(group),
    parent: Number(parent),
    session: Number(session),
    name,
    hasVariable: (beginning) => read(pid, 'environ').includes(beginning),
  };
}

/** Reads a process's file in /proc. The result is empty if the process has ended or the file is not readable. */
function read(pid: number, file: string): string {
  return orElse(() => readFileSync(`/proc/${pid}/${file}`, 'utf8'), '');
}

export function orElse<T>(attempt: () => T, otherwise: T): T {
  try {
    return attempt();
  } catch {
    return otherwise;
  }
}
