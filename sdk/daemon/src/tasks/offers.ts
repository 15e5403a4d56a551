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

/** The entries of `offer_args`, split into allowed values, numeric ranges and free text. */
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
/** The highest limits that a task may set. They keep the staged inputs and their list within a session's quota. */
export const HIGHEST_INPUT_LIMITS: InputLimits = { maxFiles: 100_000, maxBytes: 31 * 1024 ** 3 };

export interface Offer extends OfferedArgs {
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
  /** The arguments for which a sender may upload files and folders. Unset if there are none. */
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
  const own = servers.filter(({ name = '' }) => executors.includes(name));
  if (own.length === 0) return 'unserved';
  if (own.every(({ paused }) => paused)) return 'paused';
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
 * The environment variable in which `up` passes the `token_file` of a watch or a task. An argument would be unsafe:
 * other users can read a command line, and the value may be the token itself, pasted by mistake.
 */
export const TOKEN_FILE_VARIABLE = 'REELHOST_UP_TOKEN_FILE';
