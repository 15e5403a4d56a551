/**
 * Defines the tasks that a host offers to its gateway, as `up` passes them on and `status` reads them. See
 * docs/guides/fleet-tasks.md.
 */

export type OfferedValue = string | number | boolean;

export interface OfferedRange {
  readonly min: number;
  readonly max: number;
  /** Whether the range has only whole numbers. */
  readonly isWhole: boolean;
}

export interface OfferedText {
  /** In Unicode code points. */
  readonly maxLength: number;
  /** A regular expression that the whole text must match. */
  readonly pattern?: string | undefined;
}

/** The entries of `offer_args`, by their kind. */
export interface OfferedArgs {
  /** The values that a sender may choose, by argument. */
  readonly args: Readonly<Record<string, readonly OfferedValue[]>>;
  /** The arguments that take a number from a range. */
  readonly ranges?: Readonly<Record<string, OfferedRange>> | undefined;
  /** The arguments that take text. */
  readonly texts?: Readonly<Record<string, OfferedText>> | undefined;
}

/** The limits for all inputs of one job together. */
export interface InputLimits {
  /** The maximum number of files and folders. */
  readonly maxFiles: number;
  readonly maxBytes: number;
}

export const DEFAULT_INPUT_LIMITS: InputLimits = { maxFiles: 20_000, maxBytes: 16 * 1024 ** 3 };
/** The staged inputs and their list must fit into a session's quota. */
export const HIGHEST_INPUT_LIMITS: InputLimits = { maxFiles: 100_000, maxBytes: 31 * 1024 ** 3 };

export interface Offer extends OfferedArgs {
  readonly task: string;
  /** The broker's names of the processes that the owner has configured for this task. */
  readonly executors: readonly string[];
  /**
   * Set if the task is a `[[task]]`. Its result then comes from reelhost's command executor, not from a user's
   * executor.
   */
  readonly isCommand?: true | undefined;
  /** Set if the task's command has `{file}`, which the owner's `defaults` must not fill for a sender. */
  readonly needsFile?: true | undefined;
  /** The arguments whose files and folders a sender may bring. Unset if there are none. */
  readonly inputs?: readonly string[] | undefined;
  /** Default: {@link DEFAULT_INPUT_LIMITS}. */
  readonly inputLimits?: InputLimits | undefined;
  /** Whether the configuration declares the task idempotent. Otherwise the executor must declare that. */
  readonly isIdempotent: boolean;
  /** Set if the task runs in a sandbox. */
  readonly sandbox?: true | undefined;
}

export interface OfferState extends OfferedArgs, Pick<Offer, 'task' | 'inputs' | 'sandbox'> {
  /** Why the task is not offered to the gateway at present. */
  readonly problem: 'unserved' | 'not_idempotent' | null;
}

/** What {@link offerStates} reads of an entry of the broker's registry. */
interface Server {
  readonly name?: string | undefined;
  readonly tasks: Readonly<Record<string, { readonly idempotent?: boolean | undefined }>>;
}

/** Decides which offers the executors in this registry can fulfil. An executor on standby counts. */
export function offerStates(offers: readonly Offer[], runtimes: readonly Server[]): OfferState[] {
  return offers.map((offer) => ({
    task: offer.task,
    args: offer.args,
    ...(offer.ranges && { ranges: offer.ranges }),
    ...(offer.texts && { texts: offer.texts }),
    ...(offer.inputs && { inputs: offer.inputs }),
    ...(offer.sandbox && { sandbox: true as const }),
    problem: problemOf(offer, runtimes),
  }));
}

function problemOf({ task, executors, isIdempotent }: Offer, runtimes: readonly Server[]): OfferState['problem'] {
  const servers = runtimes.filter(({ tasks }) => Object.hasOwn(tasks, task));
  if (!servers.some(({ name = '' }) => executors.includes(name))) return 'unserved';
  return isIdempotent || servers.every(({ tasks }) => tasks[task]?.idempotent) ? null : 'not_idempotent';
}

/** For example `whole numbers from 1 to 250`. */
export function describeRange({ min, max, isWhole }: OfferedRange): string {
  return `${isWhole ? 'whole ' : ''}numbers from ${min} to ${max}`;
}

/**
 * The first argument of `reelhost executor command` that selects a role on a fleet: serving offered tasks, transferring
 * their files, or sending jobs to a gateway.
 */
export const FLEET_FLAGS = { offers: '--serve-offers', transfers: '--serve-transfers', send: '--send' } as const;

/**
 * `up` passes the `token_file` of a watch or a task in this variable. The value may be the token itself, pasted by
 * mistake, and other users can read a command line.
 */
export const TOKEN_FILE_VARIABLE = 'REELHOST_UP_TOKEN_FILE';
