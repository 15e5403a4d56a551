/** Lays out the public packages as they are released (docs/adr/0020). */
import { cpSync, existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';

/**
 * @typedef {object} Manifest
 * @property {string} name
 * @property {string} version
 * @property {boolean} [private]
 * @property {Record<string, string>} [peerDependencies]
 * @property {Record<string, {optional?: boolean}>} [peerDependenciesMeta]
 * @property {string[]} workspaces
 * @property {string[]} files
 * @property {Record<string, string | {types: string, default: string}>} exports
 * @property {Record<string, string>} [dependencies]
 * @property {Record<string, string>} [optionalDependencies]
 * @typedef {{folder: string, manifest: Manifest}} Workspace
 */

export const ROOT = fileURLToPath(new URL('../..', import.meta.url));
export const HOST = 'reelhost';
/** Optional for dockerode's ssh2, yet a global install without a compiler fails on it unless we call it optional too. */
const SSH_ADDON = { 'cpu-features': '0.0.10' };
/** These bundle the packages of ours that they need, so that one tarball installs with none of ours in a registry. */
const STANDALONE = [HOST, '@reelhost/sdk', '@reelhost/engine'];

/** @type {(folder: string) => Manifest} */
export const manifestIn = (folder) => JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));

/** @type {ReadonlyMap<string, Workspace>} */
export const WORKSPACES = new Map(
  manifestIn(ROOT).workspaces.map((path) => {
    const folder = join(ROOT, path);
    const manifest = manifestIn(folder);
    return [manifest.name, { folder, manifest }];
  }),
);

/** A package, followed by all of ours that it needs. @param {string} name @returns {Workspace[]} */
export function withOurDependencies(name) {
  const names = new Set([name]);
  const found = [];
  for (const next of names) {
    const workspace = WORKSPACES.get(next);
    if (workspace === undefined) continue;
    if (workspace.manifest.private) throw new Error(`${name} needs ${next}, which is private`);
    found.push(workspace);
    for (const other of Object.keys(workspace.manifest.dependencies ?? {})) names.add(other);
  }
  return found;
}

/** Writes a package into `target`. @param {string} name @param {string} target */
export function stage(name, target) {
  const [own, ...needed] = withOurDependencies(name);
  if (own === undefined) throw new Error(`${name} is no workspace`);
  const withTypes = name !== HOST;
  if (!STANDALONE.includes(name)) return copyPackage(own, target, withTypes, {});
  // npm installs nothing for a bundled package, so the outer manifest names what all of them need.
  for (const other of needed)
    copyPackage(other, join(target, 'node_modules', other.manifest.name), withTypes, { dependencies: {} });
  const {
    'better-sqlite3': sqlite,
    koffi,
    ...dependencies
  } = Object.assign({}, ...[own, ...needed].map(({ manifest }) => manifest.dependencies));
  copyPackage(own, target, withTypes, {
    dependencies,
    // The install survives a failed compilation, and `reelhost doctor` explains the fix.
    optionalDependencies: koffi && {
      koffi,
      ...koffiBinaries(),
      ...(sqlite && { 'better-sqlite3': sqlite, ...SSH_ADDON }),
    },
    bundleDependencies: needed.map(({ manifest }) => manifest.name),
  });
}

/** A global install with npm 10 takes the binaries of all platforms, 40 MB, unless we call them optional too. */
function koffiBinaries() {
  return manifestIn(join(ROOT, 'node_modules/koffi')).optionalDependencies;
}

/** @param {Workspace} workspace @param {string} target @param {boolean} withTypes @param {object} overrides */
function copyPackage({ folder, manifest }, target, withTypes, overrides) {
  if (!existsSync(join(folder, 'dist'))) throw new Error(`${manifest.name} was not built: npm run build`);
  /** @type {(path: string) => boolean} */
  const filter = (path) => {
    const file = relative(folder, path).split(sep).join('/');
    if (/\.(?:map|tsbuildinfo|uuid)$/.test(file)) return false;
    const [, module, types] = /^dist\/(.+?)(?:\.js|(\.d\.ts))$/.exec(file) ?? [];
    if (types !== undefined && !withTypes) return false;
    // dist/ keeps the output of deleted sources.
    return module === undefined || existsSync(join(folder, 'src', `${module}.ts`));
  };
  mkdirSync(target, { recursive: true });
  for (const entry of manifest.files.filter((name) => existsSync(join(folder, name))))
    cpSync(join(folder, entry), join(target, entry), { recursive: true, filter });
  cpSync(join(ROOT, 'LICENSE'), join(target, 'LICENSE'));
  const released = {
    ...manifest,
    scripts: undefined,
    ...(withTypes && addCommonJsTypes(manifest, target)),
    ...overrides,
  };
  writeFileSync(join(target, 'package.json'), `${JSON.stringify(released, null, 2)}\n`);
}

/**
 * Node can `require` our ES modules, but TypeScript's `node16` accepts that only with declarations marked as CommonJS,
 * and its `node10` ignores `exports`.
 * @param {Manifest} manifest
 * @param {string} target
 * @returns {object} the changes to the manifest
 */
function addCommonJsTypes({ exports, files }, target) {
  cpSync(join(target, 'dist'), join(target, 'types-cjs'), {
    recursive: true,
    filter: (path) => path.endsWith('.d.ts') || statSync(path).isDirectory(),
  });
  writeFileSync(join(target, 'types-cjs/package.json'), '{ "type": "commonjs" }\n');
  const modules = Object.entries(exports).filter(([path]) => !path.endsWith('.json'));
  const entries = modules.map(([path, entry]) => {
    const both = typeof entry === 'string' ? { types: entry.replace(/\.js$/, '.d.ts'), default: entry } : entry;
    return { path, ...both };
  });
  const conditions = entries.map(({ path, types, default: code }) => [
    path,
    { types: { require: types.replace('./dist/', './types-cjs/'), default: types }, default: code },
  ]);
  const subpaths = entries.filter(({ path }) => path !== '.').map(({ path, types }) => [path.slice(2), [types]]);
  return {
    files: [...files, 'types-cjs'],
    exports: { ...exports, ...Object.fromEntries(conditions) },
    types: entries.find(({ path }) => path === '.')?.types,
    typesVersions: { '*': Object.fromEntries(subpaths) },
  };
}
