/**
 * A preload for the long suite, which starts our programs many thousand times. It keeps V8's bytecode of the bundles in
 * the folder to which this file was copied, and so saves about a quarter of each start.
 */
const { readFileSync, renameSync, statSync, writeFileSync } = require('node:fs');
const Module = require('node:module');
const { dirname } = require('node:path');
const vm = require('node:vm');

const BUNDLE = /\/dist\/bundle[\w-]*\.cjs$/;
/** V8 compiles a function at its first call, so one process in this many adds what it has used. */
const UPDATE_EVERY = 23;

/** @type {{ script: vm.Script, path: string, bytes: number }[]} */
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

/**
 * Compiles a module's source into its function.
 * @param {string} source @param {string} filename @param {string} key differs for each source @returns {Function}
 */
function compile(source, filename, key) {
  const path = `${__dirname}/${process.version}-${key}`;
  const cachedData = cached(path);
  const script = new vm.Script(Module.wrap(source), { filename, cachedData });
  // Other V8 flags give bytecode that no ordinary process accepts.
  if (process.execArgv.length === 0 && (cachedData === undefined || process.pid % UPDATE_EVERY === 0)) {
    if (updates.length === 0) process.on('exit', save);
    updates.push({ script, path, bytes: script.cachedDataRejected ? 0 : (cachedData?.length ?? 0) });
  }
  return script.runInThisContext();
}

require.extensions['.cjs'] = (loaded, filename) => {
  if (!BUNDLE.test(filename)) return require.extensions['.js'](loaded, filename);
  const { ino, ctimeMs } = statSync(filename);
  const run = compile(readFileSync(filename, 'utf8'), filename, `${ino}-${ctimeMs}`);
  const { exports } = loaded;
  // Node's own function also calls `loaded.require`, which an executor replaces.
  const ownRequire = Object.assign((/** @type {string} */ id) => loaded.require(id), Module.createRequire(filename));
  run.call(exports, exports, ownRequire, loaded, filename, dirname(filename));
};

// An executor compiles most of its bundle from memory (kept-code.ts). The file may have changed since, so it gives no key.
const { compileFunction } = vm;
Object.assign(vm, {
  /** @type {(...args: Parameters<typeof compileFunction>) => Function} */
  compileFunction(source, parameters, options) {
    const filename = options?.filename ?? '';
    if (!BUNDLE.test(filename)) return compileFunction(source, parameters, options);
    return compile(source, filename, require('node:crypto').hash('sha256', source));
  },
});
