/**
 * Where secrets go in a job's arguments: every JSON string that is exactly `reelhost-secret:<name>`, never a key.
 * docs/reference/local-protocol.md, Secrets. The text is never parsed: everything else in it stays as it is, byte for byte.
 */
/** SECRET_PREFIX of the protocol, written out: a pattern is never composed. */
const PLACEHOLDER = /(?<!\\)"reelhost-secret:([^"\\]*)"(?!\s*:)/g;

/** Returns the arguments with the secrets inserted. A name without a secret stays unchanged. */
export function putSecrets(args: string, secrets: Readonly<Record<string, string>>): string {
  return args.replace(PLACEHOLDER, (literal, name: string) =>
    Object.hasOwn(secrets, name) ? JSON.stringify(secrets[name]) : literal,
  );
}

/** Weighs the secrets without inserting them, because one secret may appear in thousands of places. */
export function measureSecrets(
  args: string,
  secrets: Readonly<Record<string, string>>,
): { held: number; growth: number } {
  const sizes = new Map<string, number>();
  let held = 0;
  for (const [name, secret] of Object.entries(secrets)) {
    sizes.set(name, JSON.stringify(secret).length);
    held += name.length + secret.length;
  }
  let growth = 0;
  for (const [literal, name] of args.matchAll(PLACEHOLDER)) {
    const size = sizes.get(name ?? '');
    if (size !== undefined) growth += size - literal.length;
  }
  return { held, growth: Math.max(0, growth) };
}
