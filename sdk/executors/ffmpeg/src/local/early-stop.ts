/**
 * Detects an ffmpeg that was stopped before it opened its inputs. Only afterwards does it answer a signal with exit
 * code 255. Before that, it may even exit with 0.
 */
import { interruptIfStopping } from '@reelhost/sdk/internal';
import { abortReason } from '@reelhost/session-ops/ops/op';

/**
 * Interrupts the job if the executor is stopping. Call it when ffmpeg has ended without reporting progress. It skips
 * commands without `-i`, which may have no progress to report, and those that redirect it with their own `-progress`.
 * @throws the reason of `signal`
 */
export async function throwIfStoppedEarly(argv: readonly string[], signal: AbortSignal): Promise<void> {
  if (!argv.includes('-i') || argv.includes('-progress')) return;
  if (await interruptIfStopping(signal)) throw abortReason(signal);
}
