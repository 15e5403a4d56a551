/** The `User-Agent` header. It equals `USER_AGENT` of `@reelhost/daemon`, which the engine client cannot import. */
import { readFileSync } from 'node:fs';

export const USER_AGENT: string = `reelhost/${ownVersion() ?? 'unknown'}`;

/** Reads this package's version. Returns undefined if a user has bundled this library, so that its manifest is gone. */
function ownVersion(): string | undefined {
  try {
    // Our bundles are one folder below their manifest, so this file must be too.
    const text = readFileSync(new URL('../package.json', import.meta.url), 'utf8');
    const { name, version } = JSON.parse(text) as { readonly name: string; readonly version: string };
    return name.startsWith('@reelhost/') ? version : undefined;
  } catch {
    return undefined;
  }
}
