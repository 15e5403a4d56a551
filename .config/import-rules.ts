/**
 * The import rules between the parts of this repository, as a table and a checker. They keep each part readable,
 * testable and replaceable alone. docs/architecture.md explains them. The checker uses the TypeScript parser, so it
 * never mistakes a comment or a string for an import.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { builtinModules } from 'node:module';
import { dirname, join, posix, relative, resolve, sep } from 'node:path';
import ts from 'typescript';

/**
 * The allowed imports of one workspace package. It may also import the registry packages that its package.json
 * declares.
 */
export interface PackageRule {
  readonly dir: string;
  /** Packages of this repository it may import. */
  readonly ours: readonly string[];
  /**
   * Packages of this repository that it starts as processes. It may only import `<package>/main` dynamically or resolve
   * a path.
   */
  readonly starts?: readonly string[];
  /** Dependencies that contain programs. The code finds them by path and does not import them. */
  readonly carriers?: readonly string[];
  /** A folder for browsers, and the packages that the build puts into its script. */
  readonly web?: { readonly folder: string; readonly packages: readonly string[] };
  /** If set, no other registry package is allowed. */
  readonly onlyExternal?: readonly string[];
}

const EXECUTORS = [
  '@reelhost/executor-benchmark',
  '@reelhost/executor-command',
  '@reelhost/executor-ffmpeg',
  '@reelhost/executor-remotion',
];

/** The rules of the design. A package folder without a row here fails the test. */
export const PACKAGE_RULES: readonly PackageRule[] = [
  { dir: 'sdk/protocol', ours: [], onlyExternal: ['zod'] },
  { dir: 'sdk/media', ours: [], onlyExternal: [] },
  { dir: 'sdk/chunked', ours: ['@reelhost/media'], onlyExternal: [] },
  { dir: 'sdk/conformance', ours: [], onlyExternal: ['commander'] },
  { dir: 'bridge/protocols/bencher', ours: [], onlyExternal: ['zod'] },
  { dir: 'bridge/protocols/reelbolt', ours: [], onlyExternal: ['zod'] },
  { dir: 'sdk/daemon', ours: ['@reelhost/media', '@reelhost/protocol'], onlyExternal: ['koffi', 'pino', 'zod'] },
  { dir: 'sdk/typescript', ours: ['@reelhost/protocol'] },
  {
    dir: 'sdk/engine',
    ours: ['@reelhost/chunked', '@reelhost/daemon', '@reelhost/media', '@reelhost/reelbolt-protocol'],
    onlyExternal: [],
  },
  { dir: 'sdk/python', ours: [] },
  { dir: 'sdk/go', ours: [] },
  {
    dir: 'broker/executors/command',
    ours: ['@reelhost/daemon', '@reelhost/engine', '@reelhost/sdk', '@reelhost/session-ops'],
  },
  { dir: 'broker/executors/session-ops', ours: ['@reelhost/media', '@reelhost/daemon', '@reelhost/sdk'] },
  {
    dir: 'broker/executors/ffmpeg',
    ours: [
      '@reelhost/chunked',
      '@reelhost/media',
      '@reelhost/daemon',
      '@reelhost/engine',
      '@reelhost/sdk',
      '@reelhost/session-ops',
    ],
  },
  { dir: 'broker/executors/containers', ours: ['@reelhost/daemon', '@reelhost/sdk', '@reelhost/session-ops'] },
  {
    dir: 'broker/executors/benchmark',
    ours: ['@reelhost/containers', '@reelhost/daemon', '@reelhost/sdk', '@reelhost/session-ops'],
  },
  {
    dir: 'broker/executors/remotion',
    ours: ['@reelhost/containers', '@reelhost/daemon', '@reelhost/sdk', '@reelhost/session-ops'],
  },
  {
    dir: 'bridge',
    ours: [
      '@reelhost/bencher-protocol',
      '@reelhost/media',
      '@reelhost/reelbolt-protocol',
      '@reelhost/daemon',
      '@reelhost/protocol',
      '@reelhost/sdk',
    ],
  },
  {
    dir: 'bridge/gateway',
    ours: ['@reelhost/media', '@reelhost/reelbolt-protocol', '@reelhost/daemon'],
    web: { folder: 'bridge/gateway/page/', packages: ['preact'] },
  },
  { dir: 'broker', ours: ['@reelhost/daemon', '@reelhost/protocol'] },
  {
    dir: 'broker/cli',
    ours: ['@reelhost/chunked', '@reelhost/media', '@reelhost/daemon', '@reelhost/protocol', '@reelhost/sdk'],
    starts: ['@reelhost/broker', '@reelhost/bridge', '@reelhost/gateway', '@reelhost/conformance', ...EXECUTORS],
  },
  {
    dir: 'fixtures',
    ours: [
      '@reelhost/media',
      '@reelhost/chunked',
      '@reelhost/conformance',
      '@reelhost/daemon',
      '@reelhost/engine',
      '@reelhost/gateway',
      '@reelhost/reelbolt-protocol',
      '@reelhost/protocol',
      '@reelhost/sdk',
    ],
    starts: ['reelhost', '@reelhost/broker', '@reelhost/bridge', ...EXECUTORS],
    carriers: ['@ffmpeg-installer/ffmpeg', '@ffprobe-installer/ffprobe'],
  },
];

/** The helpers of the local protocol. Every package may import them, except those that must stand alone. */
const PROTOCOL_HELPERS = '@reelhost/protocol/internal';
const WITHOUT_LOCAL_PROTOCOL = /^(?:sdk\/(?:conformance|media|chunked)$|bridge\/protocols\/)/;

/** Packages in other languages. Only their test files are in TypeScript. */
const FOREIGN = /^sdk\/(?:go|python)\//;

/** What test files of every package may import besides. */
const FOR_TESTS = [
  '@reelhost/conformance',
  '@reelhost/fixtures/bencher',
  '@reelhost/fixtures/engines',
  '@reelhost/fixtures/harness',
  '@reelhost/fixtures/media',
];

/** Cores with a single entry: other folders may import only this file of them. Tests of single parts are exempt. */
const DOORS: Readonly<Record<string, string>> = { 'broker/src/core/': 'index.js' };

/** Folders of the bridge that serve every remote protocol. Neither they nor their tests may import one. */
const WITHOUT_UPSTREAM = /^bridge\/src\/(?:core|link|work)\//;
/** A remote protocol: its folder in the bridge, or its wire language. */
const UPSTREAM = /^(?:bridge\/src\/upstreams\/([\w-]+)\/|@reelhost\/([\w-]+)-protocol(?:\/|$))/;

/** Folders from low to high. A file imports only from its own folder and lower ones. Other files may import all. */
const LAYERS: Readonly<Record<string, readonly string[]>> = {
  'broker/src/core/': [
    'model',
    'jobs',
    'sharing',
    'steps',
    'dispatch',
    'gpus',
    'handlers',
    'sessions',
    'schedules',
    'peers',
  ],
  'broker/cli/src/': ['core', 'terminal', 'config', 'client'],
  'broker/cli/src/client/': ['caller', 'state-dir', 'connect', 'jobs', 'health', 'host', 'progress', 'steps'],
  'broker/cli/src/up/': ['os', 'plan', 'components', 'guest', 'notify', 'host'],
  'sdk/engine/src/': ['core', 'net', 'gateway', 'files', 'restart', 'session', 'media', 'workspace', 'encode'],
  'broker/executors/command/src/': ['files', 'program', 'sandbox', 'task', 'fleet'],
  'broker/executors/ffmpeg/src/': ['local', 'chunked'],
};

/** The CLI's folders that are not layers hold commands. No layer imports one, and no two import each other. */
const CLI_FOLDER = /^broker\/cli\/src\/([\w-]+)\//;

/** One module specifier found in a source file. */
export interface ImportSite {
  readonly specifier: string;
  readonly line: number;
  readonly dynamic: boolean;
}

/** A broken rule, described for a person. */
export interface Violation {
  readonly file: string;
  readonly line: number;
  readonly says: string;
}

interface Source {
  readonly path: string;
  readonly text: string;
  readonly tree: ts.SourceFile;
}

/** `runtime-image` holds a project for the container. Its packages are not ours. */
const SKIPPED_FOLDERS = new Set(['node_modules', 'dist', 'demo-out', '.venv', '.git', 'runtime-image']);
const BUILTINS = new Set(builtinModules);

/** Globals that bring time, chance, waiting or the outside world into a core. */
const IMPURE_GLOBALS = new Set([
  'setTimeout',
  'setInterval',
  'setImmediate',
  'queueMicrotask',
  'process',
  'performance',
  'crypto',
  'fetch',
  'console',
  'Buffer',
  'require',
]);
const IMPURE_MEMBERS = new Set(['Date.now', 'Math.random', 'globalThis']);

/** Every TypeScript source below `root`, with forward slashes and relative to it. */
export function sourceFiles(root: string): string[] {
  const found: string[] = [];
  const visit = (dir: string): void => {
    for (const entry of readdirSync(dir, { withFileTypes: true })) {
      if (SKIPPED_FOLDERS.has(entry.name)) continue;
      const path = join(dir, entry.name);
      if (entry.isDirectory()) visit(path);
      else if (/\.[cm]?tsx?$/.test(entry.name) && !entry.name.endsWith('.d.ts')) {
        found.push(relative(root, path).split(sep).join('/'));
      }
    }
  };
  visit(root);
  return found.sort();
}

function parse(root: string, path: string): Source {
  const text = readFileSync(join(root, path), 'utf8');
  return { path, text, tree: ts.createSourceFile(path, text, ts.ScriptTarget.ES2023, true) };
}

function lineOf(source: Source, node: ts.Node): number {
  return source.tree.getLineAndCharacterOfPosition(node.getStart(source.tree)).line + 1;
}

/** Static, dynamic, type-only and re-exporting imports, `require` and `import.meta.resolve` with a literal. */
export function importsOf(source: Source): ImportSite[] {
  const found: ImportSite[] = [];
  const add = (node: ts.Node | undefined, dynamic: boolean): void => {
    if (node !== undefined && ts.isStringLiteralLike(node)) {
      found.push({ specifier: node.text, line: lineOf(source, node), dynamic });
    }
  };
  const visit = (node: ts.Node): void => {
    if (ts.isImportDeclaration(node)) add(node.moduleSpecifier, false);
    else if (ts.isExportDeclaration(node)) add(node.moduleSpecifier, false);
    else if (ts.isImportTypeNode(node) && ts.isLiteralTypeNode(node.argument)) add(node.argument.literal, false);
    else if (ts.isCallExpression(node)) {
      const callee = node.expression.getText(source.tree);
      if (node.expression.kind === ts.SyntaxKind.ImportKeyword) add(node.arguments[0], true);
      else if (/^(?:require|require\.resolve|import\.meta\.resolve)$/.test(callee)) add(node.arguments[0], true);
    }
    ts.forEachChild(node, visit);
  };
  visit(source.tree);
  return found;
}

/** Files that import themselves through others. `imports` has the files that each file imports. */
function cyclesOf(imports: ReadonlyMap<string, readonly string[]>): Violation[] {
  const found: Violation[] = [];
  const done = new Set<string>();
  const visit = (file: string, way: readonly string[]): void => {
    if (way.includes(file)) {
      found.push({ file, line: 1, says: `imports itself: ${[...way.slice(way.indexOf(file)), file].join(' → ')}` });
    } else if (!done.has(file)) {
      for (const next of imports.get(file) ?? []) visit(next, [...way, file]);
      done.add(file);
    }
  };
  for (const file of imports.keys()) visit(file, []);
  return found;
}

/** The other folders of the CLI that the source of each one imports. */
function betweenCliFolders(imports: ReadonlyMap<string, readonly string[]>): Map<string, string[]> {
  const folders = new Map<string, string[]>();
  for (const [file, targets] of imports) {
    const from = CLI_FOLDER.exec(file)?.[0];
    if (from === undefined || isTest(file)) continue;
    const others = targets.flatMap((target) => CLI_FOLDER.exec(target)?.[0] ?? []).filter((to) => to !== from);
    folders.set(from, [...new Set([...(folders.get(from) ?? []), ...others])]);
  }
  return folders;
}

function packageNameOf(specifier: string): string {
  return specifier
    .split('/')
    .slice(0, specifier.startsWith('@') ? 2 : 1)
    .join('/');
}

function isBuiltin(specifier: string): boolean {
  return specifier.startsWith('node:') || BUILTINS.has(packageNameOf(specifier));
}

interface Manifest {
  readonly name: string;
  readonly dependencies: ReadonlySet<string>;
  readonly forTests: ReadonlySet<string>;
}

function manifestOf(root: string, dir: string): Manifest {
  const file = join(root, dir, 'package.json');
  // The SDKs of other languages have none. Their only TypeScript starts their tests.
  const json = JSON.parse(existsSync(file) ? readFileSync(file, 'utf8') : `{"name":"${dir}"}`) as {
    name: string;
    dependencies?: Record<string, string>;
    optionalDependencies?: Record<string, string>;
    peerDependencies?: Record<string, string>;
    devDependencies?: Record<string, string>;
  };
  const dependencies = new Set([
    ...Object.keys(json.dependencies ?? {}),
    ...Object.keys(json.optionalDependencies ?? {}),
    ...Object.keys(json.peerDependencies ?? {}),
  ]);
  return { name: json.name, dependencies, forTests: new Set(Object.keys(json.devDependencies ?? {})) };
}

const CORE = /(?:^|\/)src\/(?:upstreams\/[\w-]+\/)?core\//;

/**
 * Whether a file belongs to a `core/` folder in a package's `src/`. Those files must be pure; their tests need not be.
 */
export function isCore(path: string): boolean {
  return CORE.test(path) && !isTest(path);
}

function isTest(path: string): boolean {
  return /\.test(?:-kit)?\.[cm]?tsx?$|(?:^|\/)(?:tests|examples)\//.test(path);
}

function ruleFor(path: string): PackageRule | undefined {
  return PACKAGE_RULES.filter((rule) => path.startsWith(`${rule.dir}/`)).sort((a, b) => b.dir.length - a.dir.length)[0];
}

/** Returns every violation in the repository at `root`. */
export function checkImports(root: string): { violations: Violation[]; unused: string[]; cores: string[] } {
  const rootManifest = manifestOf(root, '.');
  const manifests = new Map(PACKAGE_RULES.map((rule) => [rule.dir, manifestOf(root, rule.dir)]));
  const ownNames = new Set([...manifests.values()].map((manifest) => manifest.name));
  const used = new Map(PACKAGE_RULES.map((rule) => [rule.dir, new Set<string>()]));
  const violations: Violation[] = [];
  const cores = new Set<string>();
  const imports = new Map<string, string[]>();

  for (const path of sourceFiles(root)) {
    if (path.startsWith('.config/') || (FOREIGN.test(path) && isTest(path))) continue;
    const rule = ruleFor(path);
    if (rule === undefined) {
      violations.push({ file: path, line: 1, says: 'belongs to no package of the table in .config/import-rules.ts' });
      continue;
    }
    const manifest = manifests.get(rule.dir) as Manifest;
    const source = parse(root, path);
    const say = (line: number, says: string): void => void violations.push({ file: path, line, says });
    if (isCore(path)) {
      cores.add(path.slice(0, path.indexOf('/core/') + 5));
      for (const impure of impurities(source)) say(impure.line, impure.says);
    }
    for (const site of importsOf(source)) {
      checkUpstream(path, site, say);
      if (site.specifier.startsWith('.')) {
        const target = checkRelative(root, path, rule, site, say);
        // Type imports count too: two files that import each other cannot be read alone.
        imports.set(path, [...(imports.get(path) ?? []), target]);
      } else if (isBuiltin(site.specifier)) {
        if (!site.specifier.startsWith('node:')) say(site.line, `write node:${site.specifier}`);
        if (isCore(path)) say(site.line, `a core must not import ${site.specifier}`);
      } else {
        const name = packageNameOf(site.specifier);
        used.get(rule.dir)?.add(name);
        checkBare(name, site, { path, rule, manifest, rootManifest, ownNames, say });
      }
    }
  }
  violations.push(...cyclesOf(imports), ...cyclesOf(betweenCliFolders(imports)));
  const unused = PACKAGE_RULES.flatMap((rule) => {
    const manifest = manifests.get(rule.dir) as Manifest;
    return [...manifest.dependencies]
      .filter((name) => used.get(rule.dir)?.has(name) !== true && rule.carriers?.includes(name) !== true)
      .map((name) => `${rule.dir}/package.json declares ${name}, and nothing there imports it`);
  });
  return { violations, unused, cores: [...cores].sort() };
}

/** Keeps remote protocols in their own folders of the bridge. */
function checkUpstream(path: string, site: ImportSite, say: (line: number, says: string) => void): void {
  const isRelative = site.specifier.startsWith('.');
  const found = UPSTREAM.exec(isRelative ? posix.join(posix.dirname(path), site.specifier) : site.specifier);
  if (found === null) return;
  const own = UPSTREAM.exec(path)?.[1];
  if (WITHOUT_UPSTREAM.test(path)) say(site.line, `this folder serves every remote protocol: ${site.specifier} is one`);
  else if (own !== undefined && own !== (found[1] ?? found[2])) {
    say(site.line, `an upstream must not import another one: ${site.specifier}`);
  }
}

function checkRelative(
  root: string,
  path: string,
  rule: PackageRule,
  site: ImportSite,
  say: (line: number, says: string) => void,
): string {
  const target = relative(root, resolve(root, dirname(path), site.specifier))
    .split(sep)
    .join('/');
  if (ruleFor(target)?.dir !== rule.dir) {
    const testOfFixtures = rule.dir === 'fixtures' && isTest(path) && target.startsWith('.config/');
    if (!testOfFixtures) say(site.line, `${site.specifier} leaves the package; import it by its name`);
  }
  if (isCore(path) && !CORE.test(target)) say(site.line, `a core must not import ${site.specifier}`);
  for (const [core, door] of Object.entries(DOORS)) {
    if (isTest(path) || path.startsWith(core) || !target.startsWith(core) || target === core + door) continue;
    say(site.line, `only ${core}${door} may be imported from outside`);
  }
  for (const [core, layers] of Object.entries(LAYERS)) {
    const [from, to] = [path, target].map((file) => layers.indexOf(file.slice(core.length).split('/')[0] as string));
    if (!path.startsWith(core) || !target.startsWith(core) || isTest(path)) continue;
    if (from === -1) {
      if (isCore(path) && path.includes('/', core.length) && core in DOORS) say(site.line, 'add its folder to LAYERS');
      continue;
    }
    if ((to as number) > (from as number))
      say(site.line, `${layers[from as number]} must not import from ${layers[to as number]}`);
    else if (to === -1 && CLI_FOLDER.test(target))
      say(site.line, `${layers[from as number]} must not import a command: ${site.specifier}`);
  }
  const source = target.replace(/\.([cm]?)js$/, '.$1ts');
  const isJson = target.endsWith('.json');
  if (
    !isJson &&
    ruleFor(target)?.dir === rule.dir &&
    !existsSync(join(root, source)) &&
    !existsSync(join(root, target))
  ) {
    say(site.line, `${site.specifier} does not exist`);
  }
  return source;
}

function checkBare(
  name: string,
  site: ImportSite,
  at: {
    path: string;
    rule: PackageRule;
    manifest: Manifest;
    rootManifest: Manifest;
    ownNames: ReadonlySet<string>;
    say: (line: number, says: string) => void;
  },
): void {
  const { path, rule, manifest, rootManifest, ownNames, say } = at;
  if (ownNames.has(name)) {
    if (isTest(path) && FOR_TESTS.includes(site.specifier)) return;
    if (name === '@reelhost/fixtures') say(site.line, 'nothing imports fixtures');
    if (name === manifest.name) return;
    const started = rule.starts?.includes(name) === true && site.dynamic;
    const isShared = site.specifier === PROTOCOL_HELPERS && !WITHOUT_LOCAL_PROTOCOL.test(rule.dir);
    if (!rule.ours.includes(name) && !started && !isShared) say(site.line, `${rule.dir} must not import ${name}`);
    if (!manifest.dependencies.has(name) && !started) say(site.line, `${name} is not in ${rule.dir}/package.json`);
    return;
  }
  if (rule.web !== undefined && path.startsWith(rule.web.folder)) {
    if (!rule.web.packages.includes(name)) say(site.line, `a page may use ${rule.web.packages.join(', ')} only`);
    return;
  }
  if (isTest(path) && (rootManifest.forTests.has(name) || manifest.forTests.has(name))) return;
  if (!manifest.dependencies.has(name)) say(site.line, `${name} is not in ${rule.dir}/package.json`);
  if (rule.onlyExternal !== undefined && !rule.onlyExternal.includes(name) && !isTest(path)) {
    say(site.line, `${rule.dir} may use ${rule.onlyExternal.join(', ')} only`);
  }
}

/** Uses of a clock, chance, a timer or the outside world in a core's source. */
function impurities(source: Source): { line: number; says: string }[] {
  const found: { line: number; says: string }[] = [];
  const say = (node: ts.Node, what: string): void =>
    void found.push({ line: lineOf(source, node), says: `a core must not use ${what}: it comes in as an argument` });
  const visit = (node: ts.Node): void => {
    if (ts.isPropertyAccessExpression(node)) {
      const text = node.getText(source.tree);
      if (IMPURE_MEMBERS.has(text) || text.startsWith('globalThis.')) say(node, text);
    } else if (ts.isNewExpression(node) && node.expression.getText(source.tree) === 'Date') {
      if ((node.arguments?.length ?? 0) === 0) say(node, 'new Date()');
    } else if (ts.isIdentifier(node) && IMPURE_GLOBALS.has(node.text) && isReference(node)) say(node, node.text);
    ts.forEachChild(node, visit);
  };
  visit(source.tree);
  return found;
}

/** An identifier that stands for a global: not a property, a key, a declared name or a part of a type. */
function isReference(node: ts.Identifier): boolean {
  const { parent } = node;
  if (ts.isPropertyAccessExpression(parent)) return parent.expression === node;
  if (ts.isCallExpression(parent) || ts.isNewExpression(parent)) return true;
  if (ts.isBinaryExpression(parent)) return true;
  return ts.isElementAccessExpression(parent) && parent.expression === node;
}
