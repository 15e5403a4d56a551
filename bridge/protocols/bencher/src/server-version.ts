/** `GET /v0/server/version`, and the rules of the channel that depend on its answer. */
import { z } from 'zod';

/** Relative to the URL of the channel, so that the path prefix of a reverse proxy is kept. */
export const VERSION_PATH = '../../server/version';

export type ServerVersion = {
  /** Three numbers, such as `0.6.17`. */
  readonly version: string;
  /** From 0.6.13, a `completed` for a failed job is acknowledged and discarded. Before, it replaced the failure. */
  readonly isFailureFinal: boolean;
  /** From 0.6.13, a job's deadline counts from the claim until `running` arrives. Before, it began only then. */
  readonly hasClaimDeadline: boolean;
  /** From 0.6.14. An older server drops the connection at `paused`. */
  readonly knowsPaused: boolean;
};

const Answer = z.object({ version: z.string() });

/** Null if the answer names no version. A suffix such as `-rc.1` is ignored. Never throws. */
export function readServerVersion(data: Uint8Array): ServerVersion | null {
  let text: string;
  try {
    text = Answer.parse(JSON.parse(new TextDecoder().decode(data))).version;
  } catch {
    return null;
  }
  const version = /^\d{1,6}\.\d{1,6}\.\d{1,6}(?=$|[-+])/.exec(text)?.[0];
  if (version === undefined) return null;
  return {
    version,
    isFailureFinal: isAtLeast(version, [0, 6, 13]),
    hasClaimDeadline: isAtLeast(version, [0, 6, 13]),
    knowsPaused: isAtLeast(version, [0, 6, 14]),
  };
}

function isAtLeast(version: string, first: readonly number[]): boolean {
  const differences = version.split('.').map((part, at) => Number(part) - (first[at] ?? 0));
  return (differences.find((difference) => difference !== 0) ?? 0) >= 0;
}
