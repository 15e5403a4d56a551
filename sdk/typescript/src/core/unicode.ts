/** Finds and replaces lone surrogates, which JavaScript strings allow but UTF-8, and so the protocol, does not. */
const HALF_PAIR = /\p{Surrogate}/u;
const HALF_PAIRS = /\p{Surrogate}/gu;

/** Whether a text can be written as UTF-8. */
export function isWellFormed(text: string): boolean {
  return !HALF_PAIR.test(text);
}

/** Replaces each half surrogate pair with U+FFFD. */
export function toWellFormed(text: string): string {
  return text.replace(HALF_PAIRS, '\ufffd');
}

/** Length in bytes of UTF-8. Half a surrogate pair counts as the three bytes of U+FFFD. */
export function utf8Bytes(text: string): number {
  let bytes = 0;
  for (let at = 0; at < text.length; at++) {
    const unit = text.charCodeAt(at);
    if (unit < 0x80) bytes += 1;
    else if (unit < 0x800) bytes += 2;
    else if (unit >= 0xd800 && unit <= 0xdbff && text.charCodeAt(at + 1) >> 10 === 0x37) {
      bytes += 4;
      at++;
    } else bytes += 3;
  }
  return bytes;
}
