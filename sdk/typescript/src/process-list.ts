/** Lists the living processes: from /proc, or else with the ps(1) of macOS. */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';

export interface ListedProcess {
  readonly pid: number;
  readonly group: number;
  readonly name: string;
  /** False for another user's process, and on macOS for Apple's own programs. */
  hasVariable(beginning: string): boolean;
}

/** `-E` appends the environment to the command. Linux's ps rejects it. */
const PS_ARGUMENTS = ['-A', '-E', '-o', 'pid=,pgid=,state=,ucomm=,command='];
const PS_NAME_WIDTH = 16;

/** Undefined if that is unknown: /proc has the pids of another namespace, or ps has failed. */
export function listProcesses(): ListedProcess[] | undefined {
  const self = orElse(() => readlinkSync('/proc/self'), undefined);
  if (self === undefined) return orElse(listedByPs, undefined);
  if (self !== String(process.pid)) return undefined;
  return orElse(() => readdirSync('/proc').flatMap((name) => (Number(name) > 1 && living(+name)) || []), undefined);
}

function listedByPs(): ListedProcess[] {
  const text = execFileSync('/bin/ps', PS_ARGUMENTS, {
    encoding: 'utf8',
    env: {},
    stdio: ['ignore', 'pipe', 'ignore'],
    maxBuffer: Number.POSITIVE_INFINITY,
  });
  return [...text.matchAll(/^ *(\d+) +(\d+) [^Z\s]\S* +(.*)$/gm)].map(([, pid, group, rest = '']) => ({
    pid: Number(pid),
    group: Number(group),
    name: rest.slice(0, PS_NAME_WIDTH).trimEnd(),
    hasVariable: (beginning) => rest.includes(` ${beginning}`),
  }));
}

function living(pid: number): ListedProcess | undefined {
  const stat = read(pid, 'stat');
  const end = stat.lastIndexOf(')');
  const [state, , group] = stat.slice(end + 2).split(' ');
  if (stat === '' || state === 'Z' || state === 'X') return undefined;
  const name = stat.slice(stat.indexOf('(') + 1, end);
  return { pid, group: Number(group), name, hasVariable: (beginning) => read(pid, 'environ').includes(beginning) };
}

/** Empty if the process has ended or belongs to another user. */
function read(pid: number, file: string): string {
  return orElse(() => readFileSync(`/proc/${pid}/${file}`, 'utf8'), '');
}

export function orElse<T>(ask: () => T, otherwise: T): T {
  try {
    return ask();
  } catch {
    return otherwise;
  }
}
