/** Keeps presigned URLs out of the broker's journal. */
import { MAX_SECRETS, SECRET_PREFIX } from '@reelhost/protocol';
import { replaceSecretUrls, type WithheldArgs } from '@reelhost/reelbolt-protocol/secret-urls';

/**
 * Replaces the URLs in an op's arguments that may be secret with references to secrets, which the broker does not
 * journal. Returns null if the keys `url` and `putUrl` hold more values than the broker accepts as secrets.
 */
export function withholdUrls(argsText: string): WithheldArgs | null {
  return replaceSecretUrls(argsText, SECRET_PREFIX, MAX_SECRETS);
}
