/** Checks for `reelhost doctor` that the Bencher server accepts the runner's key. */
import { type CheckResult, fail, pass } from '@reelhost/daemon/host/host-check';
import { type DialOptions, SocketLink } from '../../link/socket-link.js';
import { REFUSAL, REFUSAL_FIX } from './core/index.js';

const ANSWER_WITHIN_MS = 8_000;
const CODE = 'runner_key';

/**
 * Tests the runner's key by connecting and pinging. The check sends no `ready`, so it gets no job, and the server
 * allows its connection beside that of a running bridge.
 */
export function checkKey(dial: () => DialOptions): Promise<CheckResult> {
  return new Promise<CheckResult>((resolve) => {
    const fix = 'the host must be the API server, not the console, and a proxy must pass WebSockets';
    const link = new SocketLink(dial(), (event) => {
      if (event.kind === 'linkUpgraded') link.ping(event.generation);
      else if (event.kind === 'pongReceived') end(pass(CODE, 'the Bencher server accepts this runner'));
      else if (event.kind === 'linkClosed') end(fail(CODE, REFUSAL, REFUSAL_FIX));
      else if (event.kind === 'linkFailed') end(fail(CODE, event.message, fix));
    });
    const timer = setTimeout(() => end(fail(CODE, 'the runner channel does not answer', fix)), ANSWER_WITHIN_MS);
    const end = (result: CheckResult): void => {
      clearTimeout(timer);
      link.stop();
      resolve(result);
    };
    link.dial(1);
  }).catch((error: Error) => fail(CODE, error.message, null));
}
