/** Checks for `reelhost doctor` that WebSocket upgrades reach the server. */
import { type CheckResult, fail } from '@reelhost/daemon/host/host-check';
import { type DialOptions, SocketLink, UPGRADE_FIX } from './socket-link.js';

const ANSWER_WITHIN_MS = 8_000;

/**
 * Tries a WebSocket upgrade without a credential or subprotocol. Returns a failed check if a proxy strips the upgrade,
 * and an empty list for any other outcome.
 */
export function checkUpgrade(dial: () => DialOptions): Promise<CheckResult[]> {
  return new Promise<CheckResult[]>((resolve) => {
    const { subprotocol: _subprotocol, headers: _headers, ...anonymous } = dial();
    const link = new SocketLink(anonymous, (event) =>
      end(event.kind === 'linkFailed' && event.isUpgradeStripped === true),
    );
    const timer = setTimeout(() => end(false), ANSWER_WITHIN_MS);
    const end = (isStripped: boolean): void => {
      clearTimeout(timer);
      link.stop();
      resolve(
        isStripped
          ? [fail('websocket', `a proxy in front of ${anonymous.url.host} does not pass WebSockets (426)`, UPGRADE_FIX)]
          : [],
      );
    };
    link.dial(1);
    // Ignore an error of `dial`, because the check of the configuration reports it.
  }).catch(() => []);
}
