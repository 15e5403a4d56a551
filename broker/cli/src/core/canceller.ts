import { isOperatorCancel } from '@reelhost/protocol/internal';

/** The words to put after "cancelled", which are none for a cancel on this host. */
export function byWhom(error: Parameters<typeof isOperatorCancel>[0]): string {
  return isOperatorCancel(error) ? " by the gateway's operator" : '';
}
