/** Decides which CUDA variables a program gets for the cards that it holds. See docs/reference/gpus.md. */

import { GPU, type ResourceUnits } from '@reelhost/protocol/internal';
import { jobPlaceholdersOf } from '../tasks/command-task.js';

type Variables = Readonly<Record<string, string>>;

export const VISIBLE_DEVICES = 'CUDA_VISIBLE_DEVICES';
const DEVICE_ORDER = 'CUDA_DEVICE_ORDER';
/** Repeats the value that the host has given to {@link VISIBLE_DEVICES}, which tells it from a value of the user. */
const HOST_VALUE = 'REELHOST_CUDA_DEVICES';

export const CUDA_VARIABLES: readonly string[] = [VISIBLE_DEVICES, DEVICE_ORDER, HOST_VALUE];

/** Makes CUDA number the cards as `nvidia-smi` does. By default it puts the fastest first. */
export const BUS_ORDER: Variables = { [DEVICE_ORDER]: 'PCI_BUS_ID' };

/** What the broker has granted to a job or a resident executor. `cards` is set if the units of `gpu` are cards. */
export interface Grant {
  readonly units?: ResourceUnits | undefined;
  readonly cards?: string | undefined;
}

/** What the user has written for a program. */
export interface UserChoices {
  /** The variables that the user has set for it. One that it only inherits from a shell does not count. */
  readonly variables: readonly string[];
  /** Its command or variables have `{uses.gpu}`, so it names its cards by the indices of the whole host. */
  readonly namesCards: boolean;
}

const NO_CHOICES: UserChoices = { variables: [], namesCards: false };

/** Returns `env` with the variables for the granted cards. Without any, it returns `env` itself. */
export function withCards(env: Variables, grant: Grant, choices: UserChoices = NO_CHOICES): Variables {
  const cards = grant.units?.[GPU]?.join(',');
  if (cards === undefined || grant.cards === undefined) return env;
  const isFound = grant.cards === 'found';
  const isChosen = choices.variables.includes(VISIBLE_DEVICES);
  if (!isChosen && !choices.namesCards) {
    const order = choices.variables.includes(DEVICE_ORDER) ? {} : BUS_ORDER;
    return { ...env, ...order, [VISIBLE_DEVICES]: cards, [HOST_VALUE]: cards };
  }
  // An inherited value would renumber the cards, so that the index in `{uses.gpu}` would name another one, or none.
  const isDropped = !isChosen && (isFound || isSetByHost(env));
  const kept = Object.entries(env).filter(([name]) => name !== HOST_VALUE && !(isDropped && name === VISIBLE_DEVICES));
  return { ...(isFound && BUS_ORDER), ...Object.fromEntries(kept) };
}

/** Whether one of these templates has `{uses.gpu}`. */
export function namesGpuUnits(templates: readonly string[]): boolean {
  return jobPlaceholdersOf(templates).includes(`uses.${GPU}`);
}

/** Whether a host has chosen the visible cards of this environment, as for a script that holds some. */
export function isSetByHost(env: Readonly<Record<string, string | undefined>>): boolean {
  return env[HOST_VALUE] !== undefined && env[HOST_VALUE] === env[VISIBLE_DEVICES];
}
