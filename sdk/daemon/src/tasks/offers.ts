/**
 * Defines the tasks that a host offers to its gateway, as `up` passes them on and `status` reads them. See
 * docs/guides/fleet-tasks.md.
 */

import type { z } from 'zod';
import type { OfferKeys } from './offer-keys.js';
import { type OfferedArgs, offeredArgsOf } from './offered-args.js';

/** The settings of an offer: its table's keys, and what `up` knows of its task. */
export interface Offer extends Readonly<z.infer<typeof OfferKeys>> {
  readonly task: string;
  /** The names by which the broker knows the executors that the owner has configured for this task. */
  readonly executors: readonly string[];
  /**
   * Set if the task is a `[[task]]`. Its result then comes from reelhost's command executor, not from a user's
   * executor.
   */
  readonly isCommand?: true | undefined;
  /**
   * Set if the task's command has `{file}`. A sender must then supply the file, even if the task's `defaults` name one.
   */
  readonly needsFile?: true | undefined;
  /** Set if the task runs in a sandbox. */
  readonly sandbox?: true | undefined;
}

export interface OfferState extends OfferedArgs, Pick<Offer, 'task' | 'inputs' | 'sandbox'> {
  /** Why the task is not offered to the gateway at present. */
  readonly problem: 'unserved' | 'paused' | 'not_idempotent' | null;
}

/** An executor in the broker's registry, with only the fields that {@link offerStates} reads. */
interface Server {
  readonly name?: string | undefined;
  readonly paused?: boolean | undefined;
  readonly tasks: Readonly<Record<string, { readonly idempotent?: boolean | undefined }>>;
}

/** Returns the state of each offer, given the executors in the broker's registry, including those on standby. */
export function offerStates(offers: readonly Offer[], runtimes: readonly Server[]): OfferState[] {
  return offers.map((offer) => ({
    task: offer.task,
    ...offeredArgsOf(offer.offer_args),
    ...(offer.inputs?.length && { inputs: offer.inputs }),
    ...(offer.sandbox && { sandbox: true as const }),
    problem: problemOf(offer, runtimes),
  }));
}

function problemOf({ task, executors, idempotent }: Offer, runtimes: readonly Server[]): OfferState['problem'] {
  const servers = runtimes.filter(({ tasks }) => Object.hasOwn(tasks, task));
  const own = servers.filter(({ name = '' }) => executors.includes(name));
  if (own.length === 0) return 'unserved';
  if (own.every(({ paused }) => paused)) return 'paused';
  return idempotent || servers.every(({ tasks }) => tasks[task]?.idempotent) ? null : 'not_idempotent';
}

/**
 * The first argument of `reelhost executor command` that selects a role on a fleet: serving offered tasks, transferring
 * their files, or sending jobs to a gateway.
 */
export const FLEET_FLAGS = { offers: '--serve-offers', transfers: '--serve-transfers', send: '--send' } as const;

/** The environment variable in which an `up` of 0.16.0 passes the `token_file` of a watch or a task. */
export const TOKEN_FILE_VARIABLE = 'REELHOST_UP_TOKEN_FILE';
