/** The `User-Agent` header. It equals `USER_AGENT` of `@reelhost/daemon`, which the engine client cannot import. */
import { readFileSync } from 'node:fs';

export const USER_AGENT: string = `reelhost/${ownVersion() ?? 'unknown'}`;

/** Reads this package's version. Returns undefined if a user has bundled this library, so that its manifest is gone. */
function ownVersion(): string | undefined {
  try {
    // This file must stay one folder below package.json, as our bundles are, so that this path works for both.
    const text = readFileSync(new URL('../package.json', import.meta.url), 'utf8');
    const { name, version } = JSON.parse(text) as { readonly name: string; readonly version: string };
    return name.startsWith('@reelhost/') ? version : undefined;
  } catch {
    return undefined;
  }
}
