/**
 * Chooses the better-sqlite3 release for this Node. Every build runs this script, which returns at once if the right
 * release is in place.
 *
 * Release 13 carries its binaries in its package, and the lock file has the digest. It needs Node-API 10 (Node 22.14).
 * For older Nodes the script compiles release 12 from its package, because the prebuilt binaries of that release are
 * downloads without a digest. `node_modules/better-sqlite3` links to the chosen release.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, lstatSync, readlinkSync, realpathSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const MODULES = fileURLToPath(new URL('../node_modules/', import.meta.url));
const PLACE = join(MODULES, 'better-sqlite3');
const CURRENT = '.better-sqlite3-13';
const OLD = 'better-sqlite3-12';

/** Links `node_modules/better-sqlite3` to the release that this Node can load. */
function choose() {
  const wanted = Number(process.versions.napi) >= 10 ? CURRENT : OLD;
  if (!lstatSync(PLACE).isSymbolicLink()) {
    if (wanted === CURRENT) return;
    rmSync(join(MODULES, CURRENT), { recursive: true, force: true });
    renameSync(PLACE, join(MODULES, CURRENT));
  } else if (readlinkSync(PLACE) === wanted) return;
  rmSync(PLACE, { force: true });
  symlinkSync(wanted, PLACE);
}

/** Tests the module in a separate process, because Node cannot load a module again after a failure. */
function works() {
  const script = "new (require('better-sqlite3'))(':memory:').close()";
  return spawnSync(process.execPath, ['-e', script], { cwd: MODULES, stdio: 'ignore' }).status === 0;
}

/** Compiles the module, with the headers beside Node if there are any. */
function compile() {
  const npm = process.env.npm_execpath ?? join(dirname(process.execPath), 'npm');
  const nodeGyp = createRequire(realpathSync(npm)).resolve('node-gyp/bin/node-gyp.js');
  const prefix = dirname(dirname(realpathSync(process.execPath)));
  const hasHeaders = existsSync(join(prefix, 'include', 'node', 'node_api.h'));
  const headers = process.env.npm_config_nodedir ?? (hasHeaders ? prefix : undefined);
  const args = ['rebuild', '--release', '--jobs=max', ...(headers === undefined ? [] : [`--nodedir=${headers}`])];
  return (
    spawnSync(process.execPath, [nodeGyp, ...args], { cwd: realpathSync(PLACE), stdio: ['ignore', 2, 2] }).status === 0
  );
}

choose();
if (!works()) {
  process.stderr.write('better-sqlite3: compiling it for this Node (about two minutes, once)\n');
  if (!(compile() && works())) {
    process.stderr.write(
      'better-sqlite3 could not be compiled. Use Node 22.14 or newer, where nothing is compiled, or install Python 3, make and a C++ compiler (apt install build-essential python3; xcode-select --install).\n',
    );
    process.exitCode = 1;
  }
}
