/**
 * Detects an ffmpeg that was stopped before it opened its inputs. Only afterwards does it answer a signal with exit
 * code 255. Before that, it may even exit with 0.
 */
import { interruptIfStopping } from '@reelhost/sdk/internal';
import { abortReason } from '@reelhost/session-ops/ops/op';

/**
 * Interrupts the job of an ffmpeg that has ended without any progress, if the executor is stopping. A command without
 * an input reports none, and one with its own `-progress` reports elsewhere.
 * @throws the reason of `signal`
 */
export async function throwIfStoppedEarly(argv: readonly string[], signal: AbortSignal): Promise<void> {
  if (!argv.includes('-i') || argv.includes('-progress')) return;
  if (await interruptIfStopping(signal)) throw abortReason(signal);
}
