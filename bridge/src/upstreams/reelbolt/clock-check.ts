/** Compares the host's clock with the gateway's for `reelhost doctor`. */
import { type CheckResult, fail, pass, skip, warn } from '@reelhost/daemon/host/host-check';

/** The gateway refuses a hello when the clocks differ by more than 120 s. */
const SKEW_REFUSED_SEC = 120;
const SKEW_NOTICE_SEC = 30;

/** Checks `skewMs`, which is the local clock minus the gateway's, or null if the gateway sent no date. */
export function checkClock(skewMs: number | null): CheckResult {
  if (skewMs === null) return skip('clock', 'the answer of the gateway has no date');
  const skewSec = Math.round(skewMs / 1_000);
  const found = `this clock is ${Math.abs(skewSec)} s ${skewSec < 0 ? 'behind' : 'ahead'}`;
  const fix = 'enable time synchronisation (timedatectl set-ntp true)';
  if (Math.abs(skewSec) > SKEW_REFUSED_SEC) return fail('clock', found, fix);
  if (Math.abs(skewSec) > SKEW_NOTICE_SEC) return warn('clock', found, fix);
  return pass('clock', 'accurate to within a few seconds');
}
