/**
 * Detects an ffmpeg that a stop signal ended before it had opened its inputs. The exit code does not reveal this:
 * ffmpeg exits with 255 on a signal only once its inputs are open, and before that it may even exit with 0.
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
