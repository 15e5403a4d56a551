/**
 * The root's `prepare` script. In a checkout it builds. When npm packs the root, for `npm pack` or for a git URL, it also
 * lays out a complete host in `.release/`, which is all that such a package contains (docs/adr/0020).
 */
import { spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, realpathSync, rmSync, unlinkSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { HOST, manifestIn, ROOT, stage, WORKSPACES, withOurDependencies } from './stage.mjs';

/** Below a node_modules, so that git, the linter and the tests ignore it. */
const RELEASE = join(ROOT, '.release/node_modules', HOST);
/**
 * What a host never loads from a third-party package: tests, types, source maps, and all of a compiled module's build but
 * the binary. npm takes about 5 ms to pack each file.
 */
const UNUSED = /^(?:node_modules|tests?|benchmarks?|examples?)$|^build\/Release\/(?![^/]*\.node$)|\.(?:[cm]?ts|map)$/;
const { env } = process;
const isOwnProject = isRoot(env['npm_config_local_prefix']);
// Nothing to do for `npx reelhost` in a checkout, or in the install that npm runs in its clone before it packs.
const isIncidental = env['npm_command'] === 'exec' || env['_PACOTE_NO_PREPARE_'] !== undefined;
if (!(isOwnProject && isIncidental)) prepare();

function prepare() {
  // A global install leaves the clone without its dependencies.
  if (!existsSync(join(ROOT, 'node_modules')))
    npm('ci', '--ignore-scripts', '--include=dev', '--include=optional', '--no-audit', '--no-fund');
  npm('run', '--silent', 'build');
  if (isOwnProject && env['npm_command'] !== 'pack') return;
  rmSync(RELEASE, { recursive: true, force: true });
  stage(HOST, RELEASE);
  copyDependencies();
  unlinkTemporaryClone();
}

/** @param {string | undefined} path */
function isRoot(path) {
  return path !== undefined && existsSync(path) && realpathSync(path) === resolve(ROOT);
}

/** Runs npm in this checkout, whatever the calling npm was told. @param {string[]} args */
function npm(...args) {
  const here = ['--global=false', '--location=project', '--dry-run=false', '--prefix', ROOT];
  const { status } = spawnSync('npm', [...args, ...here], { cwd: ROOT, stdio: ['ignore', 2, 2] });
  if (status !== 0) process.exit(status ?? 1);
}

/** Copies the installed third-party packages that a host needs, in the layout of the lock file. */
function copyDependencies() {
  const places = new Map(
    withOurDependencies(HOST).map(({ folder, manifest: { name } }) => [
      folder,
      name === HOST ? RELEASE : join(RELEASE, 'node_modules', name),
    ]),
  );
  for (const folder of places.keys()) {
    const { dependencies = {}, peerDependencies = {}, peerDependenciesMeta = {} } = manifestIn(folder);
    const peers = Object.keys(peerDependencies).filter((name) => peerDependenciesMeta[name]?.optional !== true);
    for (const name of [...Object.keys(dependencies), ...peers, ...binariesOf(folder)]) {
      if (WORKSPACES.has(name)) continue;
      const parent = parentOf(name, folder);
      const source = join(parent, 'node_modules', name);
      if (places.has(source)) continue;
      const target = join(places.get(parent) ?? RELEASE, 'node_modules', name);
      places.set(source, target);
      const real = realpathSync(source);
      cpSync(real, target, { recursive: true, filter: (path) => !UNUSED.test(relative(real, path)) });
    }
  }
}

/** koffi has an optional package for each platform. Returns the installed ones. @param {string} folder */
function binariesOf(folder) {
  const { name, optionalDependencies = {} } = manifestIn(folder);
  if (name !== 'koffi') return [];
  return Object.keys(optionalDependencies).filter((binary) => existsSync(join(dirname(folder), binary)));
}

/** The nearest folder whose `node_modules` has a package. @param {string} name @param {string} folder @returns {string} */
function parentOf(name, folder) {
  if (existsSync(join(folder, 'node_modules', name))) return folder;
  if (isRoot(folder)) throw new Error(`${name} is not installed: npm ci`);
  return parentOf(name, dirname(folder));
}

/**
 * npm's install in the clone inherits `--global`, and so replaces the target folder by a link to the clone. npm would
 * unpack through that link, delete the clone and report success.
 */
function unlinkTemporaryClone() {
  const target = join(env['npm_config_global_prefix'] ?? ROOT, 'lib/node_modules', HOST);
  if (!ROOT.includes('/_cacache/tmp/') || !isRoot(target)) return;
  unlinkSync(target);
  mkdirSync(target);
}
