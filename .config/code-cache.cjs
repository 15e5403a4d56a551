/**
 * A preload for the long suite, which starts our programs many thousand times. It keeps V8's bytecode of the bundles in
 * the folder to which this file was copied, and so saves about a quarter of each start.
 */
const { readFileSync, renameSync, statSync, writeFileSync } = require('node:fs');
const Module = require('node:module');
const { dirname } = require('node:path');
const { Script } = require('node:vm');

const BUNDLE = /\/dist\/bundle[\w-]*\.cjs$/;
/** V8 compiles a function at its first call, so one process in this many adds what it has used. */
const UPDATE_EVERY = 23;

/** @type {{ script: Script, path: string, bytes: number }[]} */
const updates = [];

/** @param {string} path @returns {Buffer | undefined} */
function cached(path) {
  try {
    return readFileSync(path);
  } catch {
    return undefined;
  }
}

function save() {
  try {
    for (const { script, path, bytes } of updates) {
      const [data, part] = [script.createCachedData(), `${path}.${Math.random()}`];
      if (data.length <= bytes) continue;
      writeFileSync(part, data);
      renameSync(part, path);
    }
  } catch {
    // The folder is gone, or this process may not write there.
  }
}

require.extensions['.cjs'] = (loaded, filename) => {
  if (!BUNDLE.test(filename)) return require.extensions['.js'](loaded, filename);
  const { ino, ctimeMs } = statSync(filename);
  const path = `${__dirname}/${process.version}-${ino}-${ctimeMs}`;
  const cachedData = cached(path);
  const script = new Script(Module.wrap(readFileSync(filename, 'utf8')), { filename, cachedData });
  // Other V8 flags give bytecode that no ordinary process accepts.
  if (process.execArgv.length === 0 && (cachedData === undefined || process.pid % UPDATE_EVERY === 0)) {
    if (updates.length === 0) process.on('exit', save);
    updates.push({ script, path, bytes: script.cachedDataRejected ? 0 : (cachedData?.length ?? 0) });
  }
  const { exports } = loaded;
  // Node's own function also calls `loaded.require`, which an executor replaces.
  const ownRequire = Object.assign((/** @type {string} */ id) => loaded.require(id), Module.createRequire(filename));
  script.runInThisContext().call(exports, exports, ownRequire, loaded, filename, dirname(filename));
};
