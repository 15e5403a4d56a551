/** Functions on JSON text and URLs. */
import { RawJson } from '@reelhost/reelbolt-protocol';
import { replaceSecretUrls, type WithheldArgs } from '@reelhost/reelbolt-protocol/secret-urls';

export type { WithheldArgs };
export const SECRET_REFERENCE_PREFIX = 'reelhost-secret:';
/** Beyond this number, only the values of `url` and `putUrl` have to be withheld. */
export const MAX_WITHHELD = 1_024;

export function rawJson(text: string): RawJson {
  return new RawJson(text);
}

/** The size of a text in UTF-8. Above `limit` it is a lower bound. */
export function utf8Bytes(text: string, limit = Number.POSITIVE_INFINITY): number {
  return text.length > limit ? text.length : Buffer.byteLength(text);
}

/** Replaces URLs that may be secrets by references, however many there are. */
export function withholdUrls(argsText: string): WithheldArgs {
  return (
    replaceSecretUrls(argsText, SECRET_REFERENCE_PREFIX, MAX_WITHHELD) ??
    (replaceSecretUrls(argsText, SECRET_REFERENCE_PREFIX, Number.POSITIVE_INFINITY) as WithheldArgs)
  );
}

/** A URL without query, fragment and user information, for logs. */
export function urlWithoutQuery(url: string): string {
  const match = /^([a-z][a-z0-9+.-]*:\/\/)(?:[^/?#@]*@)?([^/?#@]*)([^?#]*)/i.exec(url);
  return match === null ? '[no url]' : `${match[1]}${match[2]}${match[3]}`;
}
