/**
 * Bundles each program into `dist/bundle*.cjs`, for a fast start (docs/adr/0013). The files sit beside `dist/main.js`,
 * so that paths relative to `import.meta.url` are the same in both. The native module and the other programs stay
 * outside. Does nothing if no input has changed. `--clean` removes the output.
 */
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { buildPage, cleanPage } from './fleet-page.mjs';
import { licenses } from './licenses.mjs';

const ROOT = fileURLToPath(new URL('..', import.meta.url));
const LOCK = join(ROOT, 'node_modules', '.package-lock.json');
const OWN = ['bundle.mjs', 'licenses.mjs'].map((file) => fileURLToPath(new URL(file, import.meta.url)));
const INPUTS = 'bundle-inputs.json';

/** The modules at which a process or a thread starts. `main` becomes `bundle.cjs`, and any other `bundle-NAME.cjs`. */
const ENTRIES = {
  broker: ['main'],
  bridge: ['main'],
  'bridge/gateway': ['main'],
  'broker/executors/session-ops': ['process/guardian-main', 'transfer/hash-worker'],
  'broker/executors/ffmpeg': ['main', 'argv-thread'],
  'broker/executors/command': ['main'],
  'broker/cli': ['main'],
};
const OUTSIDE = ['better-sqlite3', '@reelhost/broker/main', '@reelhost/bridge/main', '@reelhost/gateway/main'].concat(
  ['main', 'argv-check', 'host-checks'].map((name) => `@reelhost/executor-ffmpeg/${name}`),
  '@reelhost/executor-remotion/main',
  '@reelhost/conformance/main',
  '@reelhost/executor-benchmark/main',
  '@reelhost/executor-command/main',
  'pg-native',
);

/**
 * Modules that share one file with their imports. Left to itself, the bundler spreads `reelhost status` over two dozen
 * files, and each costs a lookup and a compilation.
 */
const GROUPS = [
  { name: 'base', test: /cli\/dist\/(?:exit-codes|terminal\/(?:terminal|amounts)|config\/(?:paths|parent-pipe))\.js$/ },
  { name: 'command-line', test: /cli\/dist\/commands\/commands\.js$/ },
  { name: 'history', test: /cli\/dist\/jobs\/jobs\.js$/ },
  { name: 'host-status', test: /cli\/dist\/status\/status\.js$/ },
];

function isFresh(dist) {
  try {
    const { mtimeMs } = statSync(join(dist, INPUTS));
    const builds = JSON.parse(readFileSync(join(dist, INPUTS), 'utf8')).map((build) => join(dist, build));
    return [...builds, LOCK, ...OWN].every((input) => statSync(input).mtimeMs <= mtimeMs);
  } catch {
    return false;
  }
}

/** The compiler's build record for one of our files. Undefined for other files. */
function buildOf(file) {
  if (file.includes(`${sep}node_modules${sep}`)) return undefined;
  for (let folder = dirname(file); folder.startsWith(ROOT); folder = dirname(folder)) {
    const record = join(folder, '.tsbuildinfo');
    if (existsSync(record)) return record;
  }
  return undefined;
}

function clean(dist) {
  if (!existsSync(dist)) return;
  for (const file of readdirSync(dist))
    if (/^bundle(?:$|-.*\.(?:json|txt)$)|\.cjs$/.test(file)) rmSync(join(dist, file), { recursive: true });
}

/** Returns the modules that went into the bundle. */
async function bundleEntry(dist, entry) {
  const { build } = await import('vite');
  const modules = new Set();
  await build({
    configFile: false,
    logLevel: 'warn',
    root: dirname(dist),
    publicDir: false,
    plugins: [
      {
        name: 'inputs',
        generateBundle(_options, files) {
          for (const file of Object.values(files)) for (const id of Object.keys(file.modules ?? {})) modules.add(id);
        },
      },
    ],
    ssr: { noExternal: true, external: OUTSIDE },
    build: {
      ssr: join(dist, `${entry}.js`),
      outDir: dist,
      emptyOutDir: false,
      minify: false,
      target: 'node20',
      rolldownOptions: {
        output: {
          format: 'cjs',
          entryFileNames: entry === 'main' ? 'bundle.cjs' : `bundle-${basename(entry)}.cjs`,
          chunkFileNames: 'bundle-[name].cjs',
          codeSplitting: entry === 'main' && { groups: GROUPS },
          // require() spares a command the start of the ES module loader, and the executors' keepBundle relies on it.
          dynamicImportInCjs: false,
          comments: { annotation: false, jsdoc: false, legal: true },
        },
      },
    },
  });
  return modules;
}

async function bundle(dist, entries) {
  if (isFresh(dist)) return;
  clean(dist);
  const modules = [];
  for (const entry of entries) modules.push(...(await bundleEntry(dist, entry)));
  const files = modules.filter((id) => !id.startsWith('\0') && existsSync(id));
  const builds = [...new Set(files.map(buildOf))].filter((record) => record !== undefined);
  writeFileSync(join(dist, 'bundle-licenses.txt'), licenses(files));
  writeFileSync(join(dist, INPUTS), JSON.stringify(builds.map((record) => relative(dist, record)).sort()));
}

if (process.argv[2] === '--clean') {
  cleanPage();
  for (const folder of Object.keys(ENTRIES)) clean(join(ROOT, folder, 'dist'));
} else {
  await buildPage();
  for (const [folder, entries] of Object.entries(ENTRIES)) await bundle(join(ROOT, folder, 'dist'), entries);
}
