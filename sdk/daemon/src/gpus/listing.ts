/** Defines what one query of `nvidia-smi` reports. This file has no IO, so that the broker's core can import it. */
import type { HostPolicy } from '@reelhost/protocol';

export type GpuQuery = NonNullable<HostPolicy['gpus']>;

/** A program that computes on a card. Displays and most games use memory without being listed. */
export interface ListedProgram {
  /** Inside a container, this may be a pid of the outer system. */
  readonly pid: number;
  readonly name: string;
  /** Null if the driver does not measure each program, as under WSL 2. */
  readonly mib: number | null;
}

export interface ListedCard<Program = ListedProgram> {
  /** The card's position in the order of the PCI bus, which is its name as a unit. */
  readonly index: string;
  readonly name: string;
  /** Both sizes are null on a card that shares the system's memory. */
  readonly totalMib: number | null;
  readonly usedMib: number | null;
  readonly programs: readonly Program[];
}

export type Listing<Program = ListedProgram> =
  /** `whyNone` says why the host may use no card. It means nothing unless `cards` is empty. */
  | { readonly kind: 'answered'; readonly cards: readonly ListedCard<Program>[]; readonly whyNone: string }
  | { readonly kind: 'failed'; readonly cause: string };

/** Why a host without the program has no cards. */
export const NO_NVIDIA_SMI = "there is no nvidia-smi on the host's PATH";

export const MIB_PER_GIB = 1024;

/** Rounds to the nearest GiB, because a card that is sold with 24 GB reports a little less. */
export function gibOf(mib: number): number {
  return Math.round(mib / MIB_PER_GIB);
}
