/** A path such as `/dev/fd/63`, which `<(…)` makes, means something else or nothing in the job's process. */
import { existsSync } from 'node:fs';
import { CommandError, ExitCode } from '../exit-codes.js';

/** A whole word, or the end of an option such as `--in=`, `if=` or `-f`. A script may open descriptors of its own. */
const DESCRIPTOR = /^(?:-\w|\S*[=:@])?(\/(?:dev|proc\/self)\/fd\/(?:[3-9]|[1-9]\d+))$/;

/** @throws CommandError usage if a value names an open descriptor of this process */
export function refuseDescriptors(values: Iterable<string>): void {
  for (const value of values) {
    const path = DESCRIPTOR.exec(value)?.[1];
    if (path === undefined || !existsSync(path)) continue;
    const advice = 'save its content in a file, or give it as standard input: reelhost submit --stdin <(…)';
    throw new CommandError(ExitCode.usage, `a job cannot open ${path}, which only this command has; ${advice}`);
  }
}

/** The same for the strings in a job's arguments. */
export function refuseDescriptorsIn(json: string): void {
  if (json.includes('/fd/')) refuseDescriptors(json.split('"'));
}
