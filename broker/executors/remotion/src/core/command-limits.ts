/**
 * Chooses a command's memory and process limits. A host that is paired with ReelBolt has higher defaults, because
 * ReelBolt's engine plans its renders for the limits of ReelBolt's own desktop runner.
 */
import type { Pairing } from './image-layout.js';

export interface CommandLimits {
  readonly memoryBytes: number;
  readonly processes: number;
}

/** Undefined where the owner has set no limit. */
export type ConfiguredLimits = { readonly [Name in keyof CommandLimits]: number | undefined };

const GIB = 1024 ** 3;
const UNPAIRED: CommandLimits = { memoryBytes: 2 * GIB, processes: 256 };
const PAIRED: CommandLimits = { memoryBytes: 4 * GIB, processes: 512 };
const PAIRED_MEMORY_SHARE = 0.8;
/**
 * What each CPU adds to the default process limit. The limit also counts threads, and the bundler, each browser tab and
 * ffmpeg start more threads on more CPUs.
 */
const PROCESSES_PER_CPU = 64;

/**
 * Returns a command's limits. `machine` is the machine on which the container engine runs, and a command sees all of
 * that machine's CPUs. `machine.memoryBytes` is 0 if unknown.
 */
export function commandLimits(
  configured: ConfiguredLimits,
  pairing: Pairing,
  machine: { readonly cores: number; readonly memoryBytes: number },
): CommandLimits {
  const share = Math.floor(machine.memoryBytes * PAIRED_MEMORY_SHARE) || Number.POSITIVE_INFINITY;
  const defaults = pairing === 'no' ? UNPAIRED : { ...PAIRED, memoryBytes: Math.min(PAIRED.memoryBytes, share) };
  return {
    memoryBytes: configured.memoryBytes ?? defaults.memoryBytes,
    processes: configured.processes ?? defaults.processes + PROCESSES_PER_CPU * machine.cores,
  };
}
