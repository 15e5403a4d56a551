/**
 * Removes secrets from one log line, as the last step before the line leaves the process. This is only a safeguard:
 * code must still never log a secret.
 *
 * It redacts the query and user info of URLs, Authorization headers, JSON Web Tokens, senders' tokens and PEM private
 * keys. It also redacts the values of names such as `jobToken`, `sig`, `credential` or `password`, in JSON and as
 * `name=value`.
 *
 * It handles JSON inside JSON strings at any depth, and a line of JSON stays valid. Prose that only mentions a word
 * such as "token" stays readable. The running time is linear in the length of the line.
 */
import { stringEnd } from './json/text.js';

const SUSPICIOUS =
  /:\\*\/\\*\/|eyJ|rh-sender|-----BEGIN|token|secret|passw|passphrase|credential|sig|authorization|bearer|api[-_]?key|cookie|private[-_]?key|access[-_]?key/i;

const MARK = '[redacted]';

// Slashes, ampersands and the like may be escaped inside JSON; any other backslash ends a URL (it begins an escaped
// quote).
const URL_CHARACTER = String.raw`(?:[^\s"'<>\\\u0060]|\\+\/|\\+u00(?!22|27|3[cCeE])[0-9a-fA-F]{2})`;
const URL_WITH_SECRETS = new RegExp(
  String.raw`([a-z][a-z0-9+.-]{0,20}:(?:\\*\/){2})((?:(?![?#@/]|\\+u003f|\\+\/)${URL_CHARACTER})*@)?((?:(?!\?|\\+u003f)${URL_CHARACTER})*)((?:\?|\\+u003f)${URL_CHARACTER}*)?`,
  'gi',
);
const JWT = /\beyJ[A-Za-z0-9_-]{5,}\.[A-Za-z0-9_-]{4,}(?:\.[A-Za-z0-9_-]*)+/g;
const SENDER_TOKEN = /(rh-sender\.[a-z2-9]{16}\.)[\w-]+/g;
const PEM =
  /-----BEGIN ([A-Z0-9 ]*)PRIVATE KEY-----(?! \[redacted\])(?:[^"-]|-(?!----))*?(?:-----END [A-Z0-9 ]*PRIVATE KEY-----|(?=\\*")|$)/g;

const SECRET_NAME =
  '(?:[A-Za-z0-9_.-]*(?:token|secrets?|password|passwd|passphrase|credentials?|signature|api[-_]?key|private[-_]?key|access[-_]?key|cookie|authorization)|(?:[A-Za-z0-9_.]*[-_])?sig)';
/** Matches the name of a JSON member that holds a secret, up to the quote, brace or bracket that opens its value. */
const SECRET_MEMBER = new RegExp(String.raw`(?<![A-Za-z0-9_.-])${SECRET_NAME}(\\*)"\s*[:,]\s*(\\*"|[[{])`, 'gi');
const SECRET_ASSIGNMENT = new RegExp(
  String.raw`(?<![A-Za-z0-9_.-])(${SECRET_NAME}(?:=|%3[dD]))((?:[^\s"'&;,<>\\)%]|%(?!26))+)`,
  'gi',
);
const AUTHORIZATION_DIGEST =
  /\b((?:proxy-)?authorization\s*[:=]\s*)digest\s+(?:[\w-]+=(?:\\*"[^"\\]*\\*"|[^\s,"'\\]+)(?:,\s*)?)+/gi;
const AUTHORIZATION = /\b((?:proxy-)?authorization\s*[:=]\s*)(?!\[redacted\])(?:[a-z][\w-]*\s+)?[^\s"'\\,;]+/gi;
const SCHEME = /\b(bearer|basic)(\s+)(?=[\w.+/=~-]*\d)[\w.+/=~-]{8,}/gi;

/** Returns the line without the secrets that this file recognises, or unchanged if it finds none. */
export function redactLine(text: string): string {
  if (!SUSPICIOUS.test(text)) return text;
  const plain = text
    .replace(PEM, (_all, kind: string) => `-----BEGIN ${kind}PRIVATE KEY----- ${MARK}`)
    .replace(JWT, '[redacted-jwt]')
    .replace(SENDER_TOKEN, (_all, head: string) => head + MARK)
    .replace(URL_WITH_SECRETS, redactUrl);
  return redactMembers(plain)
    .replace(AUTHORIZATION_DIGEST, (_all, head: string) => head + MARK)
    .replace(AUTHORIZATION, (_all, head: string) => head + MARK)
    .replace(SCHEME, (_all, scheme: string, blank: string) => scheme + blank + MARK)
    .replace(SECRET_ASSIGNMENT, (_all, head: string) => head + MARK);
}

function redactUrl(
  _all: string,
  scheme: string,
  userinfo: string | undefined,
  rest: string,
  query: string | undefined,
): string {
  return `${scheme}${userinfo === undefined ? '' : `${MARK}@`}${rest}${query === undefined ? '' : `?${MARK}`}`;
}

/**
 * Redacts the values of JSON members that hold a secret. A string becomes `[redacted]`, and an object or array becomes
 * empty.
 */
function redactMembers(text: string): string {
  let out = '';
  let from = 0;
  SECRET_MEMBER.lastIndex = 0;
  for (let match = SECRET_MEMBER.exec(text); match !== null; match = SECRET_MEMBER.exec(text)) {
    const slashes = match[1]?.length ?? 0;
    const opening = match[2] ?? '';
    const start = SECRET_MEMBER.lastIndex;
    const isString = opening.endsWith('"');
    const close = isString ? stringEnd(text, start, slashes) : containerEnd(text, start, slashes);
    const end = isString && close < text.length ? close - slashes : close;
    out += text.slice(from, start) + (isString ? MARK : '');
    from = end;
    SECRET_MEMBER.lastIndex = end;
  }
  return from === 0 ? text : out + text.slice(from);
}

/** Returns the index of the bracket that closes the object or array whose content begins at `start`. */
function containerEnd(text: string, start: number, slashes: number): number {
  let depth = 1;
  for (let at = start; at < text.length; at += 1) {
    const c = text.charCodeAt(at);
    if (c === 34) at = stringEnd(text, at + 1, slashes);
    else if (c === 123 || c === 91) depth += 1;
    else if (c === 125 || c === 93) {
      depth -= 1;
      if (depth === 0) return at;
    }
  }
  return text.length;
}
