/** Keeps presigned URLs out of the broker's journal. */
import { MAX_SECRETS, SECRET_PREFIX } from '@reelhost/protocol';
import { replaceSecretUrls, type WithheldArgs } from '@reelhost/reelbolt-protocol/secret-urls';

/** Replaces URLs in op arguments by references to secrets. Null: there are more than the broker accepts. */
export function withholdUrls(argsText: string): WithheldArgs | null {
  return replaceSecretUrls(argsText, SECRET_PREFIX, MAX_SECRETS);
}
