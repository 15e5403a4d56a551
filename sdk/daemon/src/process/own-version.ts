import { readFileSync } from 'node:fs';

/**
 * Reads a package's version. `url` is the `import.meta.url` of code that is one folder below the package's manifest.
 */
export function ownVersion(url: string): string {
  return (JSON.parse(readFileSync(new URL('../package.json', url), 'utf8')) as { readonly version: string }).version;
}
