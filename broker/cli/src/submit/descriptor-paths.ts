/** Rejects paths such as `/dev/fd/63`, which `<(…)` makes, because the job's process lacks that descriptor. */
import { existsSync, readdirSync, readlinkSync } from 'node:fs';
import { CommandError, ExitCode } from '../exit-codes.js';

/**
 * Matches a descriptor's path as a whole word, or at the end of an option such as `--in=`, `if=` or `-f`. A path within
 * a script's text is not matched, because the script may open that descriptor itself.
 */
const DESCRIPTOR = /^(?:-\w|\S*[=:@])?(\/(?:dev|proc\/self)\/fd\/(?:[3-9]|[1-9]\d+))$/;

/** @throws CommandError usage if a value names a descriptor that this process has inherited */
export function refuseDescriptors(values: Iterable<string>): void {
  for (const value of values) {
    const path = DESCRIPTOR.exec(value)?.[1];
    if (path === undefined || !existsSync(path) || isRuntimes(path)) continue;
    const advice = 'save its content in a file, or give it as standard input: reelhost submit --stdin <(…)';
    throw new CommandError(ExitCode.usage, `a job cannot open ${path}, which only this command has; ${advice}`);
  }
}

/**
 * Whether `path` names a descriptor that Node opened itself, rather than one inherited from the caller. Such a path is
 * not rejected, because it matches only by chance: the user means it as text, or as a descriptor that the job will
 * open.
 */
function isRuntimes(path: string): boolean {
  const target = targetOf(path);
  if (target?.startsWith('pipe:') !== true)
    return target !== undefined && /^(?:anon_inode:|socket:|\/dev\/null$)/.test(target);
  // A pipe that is open more than once counts as Node's, because Node holds both ends of its own pipes, and may have
  // reopened a standard stream.
  return readdirSync('/proc/self/fd').filter((fd) => targetOf(`/proc/self/fd/${fd}`) === target).length > 1;
}

function targetOf(link: string): string | undefined {
  try {
    return readlinkSync(link);
  } catch {
    return undefined;
  }
}

/** Applies {@link refuseDescriptors} to the strings in a job's JSON arguments. */
export function refuseDescriptorsIn(json: string): void {
  if (json.includes('/fd/')) refuseDescriptors(json.split('"'));
}
