/**
 * Keeps a running executor working when another release is installed over its files (docs/adr/0013). At its start, the
 * executor reads all installed code that it may need later, and compiles that code only on use.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { compileFunction } from 'node:vm';
import { Worker, type WorkerOptions } from 'node:worker_threads';

/** Returns a file's source code as it was when the executor started. @throws the error of that read */
export type KeptSource = () => string;

/** The files that .config/bundle.mjs writes. */
const BUNDLE_FILE = /^bundle(?:-.+)?\.cjs$/;
const COMMON_JS_PARAMETERS = ['exports', 'require', 'module', '__filename', '__dirname'];

/**
 * Calls `read` at once, and keeps the source code that it returns in memory. Use it at the top level of a module that
 * the executor loads at its start. An error of `read` is thrown only when the source is used, because a user's own
 * bundle of this library lacks our files and may never need them.
 */
export function keepSource(read: () => Buffer | string): KeptSource {
  try {
    const source = read();
    return () => source.toString();
  } catch (error) {
    return () => {
      throw error;
    };
  }
}

/** Starts a worker thread from kept source. `bundle` must be CommonJS that requires only Node's own modules. */
export function startKeptThread(bundle: KeptSource, options: WorkerOptions): Worker {
  // Pass the bundle a `require`, because the thread inherits Node's flags, and has none under --input-type=module.
  return new Worker(`(function (require) {${bundle()}\n})(process.getBuiltinModule);`, { ...options, eval: true });
}

/**
 * Serves all later dynamic imports of a bundle from memory. The bundler has turned each of them into a `require` of a
 * neighbouring file. Does nothing unless `url` names a loaded file of a bundle.
 */
export function keepBundle(url: string): void {
  const ownPath = fileURLToPath(url);
  const nodeRequire = createRequire(ownPath);
  if (!BUNDLE_FILE.test(basename(ownPath)) || nodeRequire.cache[ownPath] === undefined) return;
  const folder = dirname(ownPath);
  const modules = new Map<string, { exports: unknown }>();
  const sources = new Map<string, KeptSource>();

  function requireKept(id: string): unknown {
    const loaded = modules.get(id);
    if (loaded !== undefined) return loaded.exports;
    const source = sources.get(id);
    if (source === undefined) return nodeRequire(id);
    const filename = join(folder, id);
    const run = compileFunction(source(), COMMON_JS_PARAMETERS, { filename });
    const created = { exports: {} };
    // Register the module before it runs, so that, as in Node, a cyclic import sees the unfinished module. If the
    // module throws, unregister it so that the import can be retried.
    modules.set(id, created);
    try {
      run.call(created.exports, created.exports, requireKept, created, filename, folder);
    } catch (error) {
      modules.delete(id);
      throw error;
    }
    return created.exports;
  }

  for (const name of readdirSync(folder).filter((each) => BUNDLE_FILE.test(each))) {
    const path = join(folder, name);
    const loaded = nodeRequire.cache[path];
    if (loaded === undefined) {
      const source = keepSource(() => readFileSync(path));
      sources.set(`./${name}`, source);
    } else {
      modules.set(`./${name}`, loaded);
      // Redirect the loaded module's later imports to `requireKept`. This works because a module's `require` function
      // calls `module.require`.
      loaded.require = requireKept;
    }
  }
}
