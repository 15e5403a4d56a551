import { readFileSync } from 'node:fs';

/** The version of the package whose code is one folder below its manifest. `url`: the `import.meta.url` of that code. */
export function ownVersion(url: string): string {
  return (JSON.parse(readFileSync(new URL('../package.json', url), 'utf8')) as { readonly version: string }).version;
}
