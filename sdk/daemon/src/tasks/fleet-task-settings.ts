/** Defines the settings of a `[[task]]` with `gateway`, and finds their faults. */
import type { z } from 'zod';
import { readFailureOf, readSettingsFile } from '../fs/settings-file.js';
import { readCaFile } from '../net/extra-ca.js';
import { commandTaskProblem } from './command-task.js';
import type { Fault, Settings } from './settings.js';
import type { FleetTaskKeys } from './task-keys.js';

export type FleetTaskSettings = Settings<z.infer<typeof FleetTaskKeys>, 'name'> & {
  readonly concurrency: number;
  readonly gateway: string;
};

/** A task's name must be short enough that its op's name, which adds a prefix, has at most 64 characters. */
const FLEET_NAME = /^[\w.:-]{1,59}$/;
/** The form of a token that a gateway or a sender generates. */
const GENERATED_TOKEN = /^(?:rh-sender\.\w{16}\.)?[\w-]{43}$/;

/** Finds each fault that needs no disk. */
export function* fleetTaskFaults({
  name,
  gateway,
  token_file = '',
}: Omit<FleetTaskSettings, 'concurrency'>): Generator<Fault> {
  yield* fleetNameFaults('name', name);
  if (/[@?#]/.test(gateway)) yield ['gateway', 'must have no password or query'];
  if (GENERATED_TOKEN.test(token_file))
    yield ['token_file', 'looks like a token; put it in a file and name that, or begin a name like this with "./"'];
}

export function* fleetNameFaults(key: string, name: string): Generator<Fault> {
  if (!FLEET_NAME.test(name))
    return yield [key, 'on a fleet, a task\'s name has up to 59 ASCII letters, digits, "_", "-", "." and ":"'];
  const problem = commandTaskProblem(name, ['any']);
  if (problem !== undefined) yield [key, problem.message];
}

/** Returns why the task's `ca_file` cannot be used. The task reads it again later, because `join` may replace it. */
export function caFileProblem({ ca_file }: FleetTaskSettings): string | undefined {
  try {
    if (ca_file !== undefined) readCaFile(ca_file);
    return undefined;
  } catch (error) {
    return `ca_file ${(error as Error).message}`;
  }
}

/** Reads the token. Errors do not quote the path, because the user may have given the token itself by mistake. */
export function readToken({ token_file = '' }: FleetTaskSettings): string {
  let token: string;
  try {
    token = readSettingsFile(token_file).trim();
  } catch (error) {
    throw new Error(`token_file cannot be read (${readFailureOf(error)})`);
  }
  if (/^[ -~]+$/.test(token)) return token;
  throw new Error("token_file must hold a sender's token or the gateway's internal token, on one line");
}
