/** One process of `reelhost up`, and the pieces from which its plan is built. */
import type { ExecutorPolicy } from '@reelhost/protocol';
import type { PartKind } from '../core/supervisor/host-state.js';
import type { PartState } from '../core/supervisor/supervision.js';

/** One process to keep running. */
export interface PartPlan {
  readonly name: string;
  readonly kind: PartKind;
  readonly file: string;
  readonly args: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  readonly workingDir: string | undefined;
  /** Longest orderly stop, in milliseconds. Then the part is killed. */
  readonly stopWithinMs: number;
  /** An executor's `stop_sec`. */
  readonly stopSec?: number;
  /** A task's `stop_signal`. */
  readonly stopSignal?: string;
  /** The `max_memory_gib` of an `[[executor]]`. */
  readonly maxMemoryGib?: number;
  /** `up` ends when this part is given up. */
  readonly vital: boolean;
  /** One of our programs, which knows `--check`. */
  readonly isOurs: boolean;
  /** A task. One process serves all such parts, each with its own arguments and environment. */
  readonly isShared?: boolean;
  /** The tasks of a built-in executor, if they are known before it has run. */
  readonly knownTasks?: readonly string[] | undefined;
  /** A built-in executor that never goes on standby while the host works for a gateway. */
  readonly staysReady?: boolean;
  /** Set for a resident executor: what its process holds. A change restarts it. */
  readonly resident?:
    | readonly {
        readonly resource: string;
        readonly count: number;
        readonly among: number | readonly string[] | undefined;
      }[]
    | undefined;
  /** The folder that a watch takes its files from. */
  readonly folder?: string;
  /** Missing: that of `up`. */
  readonly cpuPriority?: 'normal' | 'low' | 'lowest';
  /** The name by which the broker knows an executor. */
  readonly executor?: string;
  /** What the broker enforces for it. A change needs no restart. */
  readonly rules?: ExecutorPolicy;
  /** For an executor that is not ours: its socket's second path, which a logout removes. */
  readonly loginSocket?: string;
  /** Those of `pass_env` and `allow_env`. */
  readonly variables?: readonly PartVariable[];
}

/** `name` is last: in a status file, the redaction of secrets would remove whatever follows `"API_KEY",`. */
export interface PartVariable {
  /** The part gets it from the environment of `up`. */
  readonly isPassed: boolean;
  readonly name: string;
}

/** The parts that run the jobs of `submit -- COMMAND`. */
export const COMMAND_PARTS = { plain: 'commands', withUses: 'commands with resources' } as const;

/** The parts behind `offer`, with their names at the broker. No block of the configuration can have such a name. */
export const OFFER_PARTS = { offers: 'task:reelhost.offers.v1', transfers: 'task:reelhost.transfers.v1' } as const;

/** In the log, the process that serves all tasks. Its lines list those tasks as `parts`. */
export const SHARED_PART = 'tasks';

/** A part as others see it. */
export interface PartView extends PartPlan {
  readonly state: PartState;
  /** If its socket has two paths: the one that its latest process got. */
  readonly socket?: string | undefined;
  /** Set for a resident executor. */
  readonly ids?: Pick<ExecutorPolicy, 'resident_id' | 'start_id'>;
}

/** A flag with its value; nothing without a value. */
export function flag(name: string, value: string | number | boolean | undefined): string[] {
  return value === undefined ? [] : [name, String(value)];
}

/** The variables that have a value. */
export function defined(env: NodeJS.ProcessEnv): Record<string, string> {
  return Object.fromEntries(Object.entries(env).filter((entry): entry is [string, string] => entry[1] !== undefined));
}

/** Logs and states belong to a name. Two watches of folders of the same name need two. */
export function withOwnNames<Named extends { readonly name: string }>(parts: readonly Named[]): Named[] {
  const taken = new Set<string>();
  return parts.map((part) => {
    let { name } = part;
    for (let at = 2; taken.has(name); at += 1) name = `${part.name} ${at}`;
    taken.add(name);
    return { ...part, name };
  });
}
