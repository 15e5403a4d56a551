/**
 * Defines the plan of a component (a "part" in the code) that `reelhost up` supervises, and helpers that build plans.
 */
import { SETTINGS_VARIABLE } from '@reelhost/daemon/tasks/settings';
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
  /** The settings of a watch, a task or the offers, which the component receives as one value. A change restarts it. */
  readonly settings?: object;
  /** The time limit of a graceful stop, in milliseconds. After that, the component is killed. */
  readonly stopWithinMs: number;
  /** An executor's `stop_sec`. */
  readonly stopSec?: number;
  /** Set if an executor's `env` has a `PATH`. */
  readonly hasOwnPath?: boolean;
  /** A task's `stop_signal`. */
  readonly stopSignal?: string;
  /** The `max_memory_gib` of an `[[executor]]`. */
  readonly maxMemoryGib?: number;
  /** Whether `up` exits when it gives up on this component. */
  readonly vital: boolean;
  /** Whether the program is a reelhost daemon, which supports `--check`. False for a watch and an owner's executor. */
  readonly isOurs: boolean;
  /** Set for a command task. One process serves all such components, each with its own settings and environment. */
  readonly isShared?: boolean;
  /** The tasks of a built-in executor, if they are known before it has run. */
  readonly knownTasks?: readonly string[] | undefined;
  /** Whether this built-in executor keeps running while the host works for a gateway, even with `[bridge] standby`. */
  readonly staysReady?: boolean;
  /** The resources that a resident executor's process holds. A change restarts the executor. */
  readonly resident?:
    | readonly {
        readonly resource: string;
        readonly count: number;
        readonly among: number | readonly string[] | undefined;
      }[]
    | undefined;
  /** The names in a resident executor's `env`, which the host does not override for its cards. */
  readonly chosenVariables?: readonly string[];
  /** The file of `config.d` that defines the component, if any. */
  readonly definedIn?: string;
  /** The folder that a watch takes its files from. */
  readonly folder?: string;
  /** The component's CPU priority. If it is missing, the component has the priority of `up`. */
  readonly cpuPriority?: 'normal' | 'low' | 'lowest';
  /** The name by which the broker knows an executor. */
  readonly executor?: string;
  /** The rules that the broker enforces for this executor. A change needs no restart. */
  readonly rules?: ExecutorPolicy;
  /**
   * A second path to the executor's socket, in the login's runtime directory, which a logout removes. Only an
   * `[[executor]]` with a `command` can have one.
   */
  readonly loginSocket?: string;
  /** The variables that `pass_env` and `allow_env` name. */
  readonly variables?: readonly PartVariable[];
}

/**
 * An environment variable that a component's configuration names. Keep `name` as the last field: the status file's JSON
 * is redacted, and the redaction would take whatever follows a name such as `"API_KEY",` for a secret.
 */
export interface PartVariable {
  /** Whether the component gets this variable from the environment of `up`. */
  readonly isPassed: boolean;
  readonly name: string;
}

/** The components that run the jobs of `submit -- COMMAND`. */
export const COMMAND_PARTS = { plain: 'commands', withUses: 'commands with resources' } as const;

/**
 * The two components that run offered tasks for a gateway, each with its executor name at the broker. No `[[task]]` or
 * `[[executor]]` can get one of these executor names.
 */
export const OFFER_PARTS = { offers: 'task:reelhost.offers.v1', transfers: 'task:reelhost.transfers.v1' } as const;

/**
 * The name under which the log shows the process that serves all command tasks. That process's log lines list the tasks
 * in the field `parts`.
 */
export const SHARED_PART = 'tasks';

/** A component's plan together with its current state. */
export interface PartView extends PartPlan {
  readonly state: PartState;
  /** The socket path that was passed to the component's latest process. Set only if the socket has two paths. */
  readonly socket?: string | undefined;
  /** The ids of a resident executor and of its current or next process, for the broker's policy. */
  readonly ids?: Pick<ExecutorPolicy, 'resident_id' | 'start_id'>;
}

/** The environment of a component's own process, which also carries its settings. */
export function environmentOf({ env, settings }: Pick<PartPlan, 'env' | 'settings'>): PartPlan['env'] {
  return settings === undefined ? env : { ...env, [SETTINGS_VARIABLE]: JSON.stringify(settings) };
}

/** Returns a flag and its value as arguments, or no arguments if the value is undefined. */
export function flag(name: string, value: string | number | boolean | undefined): string[] {
  return value === undefined ? [] : [name, String(value)];
}

/** The variables that have a value. */
export function defined(env: NodeJS.ProcessEnv): Record<string, string> {
  return Object.fromEntries(Object.entries(env).filter((entry): entry is [string, string] => entry[1] !== undefined));
}

/**
 * Makes the components' names unique by appending a number to duplicates, because logs and states are kept by name. For
 * example, two watches clash if their folders have the same name.
 */
export function withOwnNames<Named extends { readonly name: string }>(parts: readonly Named[]): Named[] {
  const taken = new Set<string>();
  return parts.map((part) => {
    let { name } = part;
    for (let at = 2; taken.has(name); at += 1) name = `${part.name} ${at}`;
    taken.add(name);
    return { ...part, name };
  });
}
