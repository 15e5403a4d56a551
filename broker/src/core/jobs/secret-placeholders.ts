/**
 * Inserts secrets into a job's arguments. A placeholder is any JSON string, except a key, that is exactly
 * `reelhost-secret:<name>`. The text is never parsed, so all its other bytes stay unchanged. See
 * docs/reference/local-protocol.md, Secrets.
 */
/**
 * Matches a secret's placeholder. The protocol's SECRET_PREFIX is written out, because the test that checks regular
 * expressions for slow backtracking cannot read one that is built from an import; see .config/patterns.ts.
 */
const PLACEHOLDER = /(?<!\\)"reelhost-secret:([^"\\]*)"(?!\s*:)/g;

/** Returns the arguments with the secrets inserted. A name without a secret stays unchanged. */
export function putSecrets(args: string, secrets: Readonly<Record<string, string>>): string {
  return args.replace(PLACEHOLDER, (literal, name: string) =>
    Object.hasOwn(secrets, name) ? JSON.stringify(secrets[name]) : literal,
  );
}

/**
 * Returns the total length of the secrets and their names (`held`), and how much longer the arguments become when the
 * secrets are inserted (`growth`). It does not build that text, because one secret may appear thousands of times.
 */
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
