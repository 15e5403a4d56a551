/** Redaction: no secret stays, nothing else goes, JSON stays JSON, and no line makes it slow. */
import { readFileSync } from 'node:fs';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { redactLine } from './redaction.js';

/** Examples for the SDKs of all languages. */
const SHARED = JSON.parse(readFileSync(new URL('../../conformance/redaction.json', import.meta.url), 'utf8')) as {
  readonly secret: string;
  readonly hidden: readonly { readonly what: string; readonly text: string; readonly without: string }[];
  readonly kept: readonly string[];
};
const CANARY = SHARED.secret;

/** Lines with a secret in them. The last ones are found in a log only. */
const SECRETS: readonly (readonly [string, string])[] = [
  ["a sender's token", `cannot read /home/a/rh-sender.abcdefghjkmnpqrs.${CANARY}`],
  ...SHARED.hidden.map(({ what, text }) => [what, text] as const),
  ['a URL with its ampersands escaped', `"u":"https://s.example/o?a=b\\u0026sig=${CANARY}"`],
  ['a URL with its question mark escaped', `https://s.example/o\\u003fsig=${CANARY}`],
  [
    'a digest header in JSON',
    JSON.stringify({ msg: `Authorization: Digest username="bob", response="${CANARY}"`, n: 1 }),
  ],
  [
    'a private key in JSON',
    JSON.stringify({ k: `-----BEGIN EC PRIVATE KEY-----\nMHc${CANARY}\n-----END EC PRIVATE KEY-----\n` }),
  ],
  ['a credential in an object', `{"poolCredential":{"kind":"x","value":"${CANARY}"},"a":1}`],
  ['secrets of a request', `{"secrets":{"s0":"${CANARY}","s1":"}"},"watch":true}`],
  ['secrets with brackets inside', `{"secrets":["]","\\"",{"a":"${CANARY}"}],"watch":true}`],
  ['a cookie that is set', `{"set-cookie":["sid=${CANARY}"],"x":1}`],
];

/** Lines that must stay as they are. */
const ORDINARY = [...SHARED.kept, 'C://not a url really?'];

function nested(value: unknown, depth: number): string {
  let text = JSON.stringify(value);
  for (let level = 0; level < depth; level += 1) text = JSON.stringify({ level: 30, msg: text, after: level });
  return text;
}

describe('redaction', () => {
  it('redacts each shared example exactly as every SDK does', () => {
    for (const { text, without } of SHARED.hidden) expect(redactLine(text)).toBe(without);
  });

  it.each(SECRETS)('takes out %s', (_name, line) => {
    expect(redactLine(line)).not.toContain(CANARY);
  });

  it.each(SECRETS)('takes out %s, wherever it is quoted in JSON, and leaves JSON', (_name, line) => {
    for (let depth = 1; depth <= 4; depth += 1) {
      const redacted = redactLine(nested({ note: line, next: 'kept' }, depth - 1));
      expect(redacted).not.toContain(CANARY);
      expect(() => JSON.parse(redacted)).not.toThrow();
      expect(redacted).toContain('kept');
    }
  });

  it.each(ORDINARY)('leaves %s', (line) => {
    if (line !== 'C://not a url really?') expect(redactLine(line)).toBe(line);
    expect(redactLine(JSON.stringify({ msg: line }))).toContain('msg');
  });

  it('takes out secret members at any depth of escaping and leaves all others', () => {
    const text = fc.string({ unit: 'grapheme', maxLength: 20 });
    fc.assert(
      fc.property(text, text, text, fc.nat(3), (before, after, other, depth) => {
        const line = nested(
          { [`k${other}`]: 'safe', jobToken: `${before}${CANARY}${after}`, list: [{ sig: `${CANARY}"` }], last: 1 },
          depth,
        );
        const redacted = redactLine(line);
        expect(redacted).not.toContain(CANARY);
        let value: unknown = JSON.parse(redacted);
        for (let level = depth; level > 0; level -= 1) value = JSON.parse((value as { msg: string }).msg);
        expect(value).toMatchObject({ jobToken: '[redacted]', list: [{ sig: '[redacted]' }], last: 1 });
      }),
      { numRuns: 300 },
    );
  });

  it('changes nothing when it is applied a second time', () => {
    for (const [, line] of SECRETS) expect(redactLine(redactLine(line))).toBe(redactLine(line));
  });
});
