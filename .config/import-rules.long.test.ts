import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, describe, expect, it } from 'vitest';
import { checkImports, PACKAGE_RULES, sourceFiles, type Violation } from './import-rules.js';

const root = fileURLToPath(new URL('..', import.meta.url));
const lines = (violations: readonly Violation[]): string[] => violations.map((v) => `${v.file}:${v.line} ${v.says}`);

describe('the imports of this repository', () => {
  const result = checkImports(root);

  it('follow the table, and each is declared in its own package.json', () => {
    expect(lines(result.violations)).toEqual([]);
  });

  it('use every dependency that a package declares', () => {
    expect(result.unused).toEqual([]);
  });

  it('cover the core of every daemon', () => {
    expect(result.cores).toEqual(
      expect.arrayContaining(['bridge/src/core', 'bridge/src/upstreams/reelbolt/core', 'broker/src/core']),
    );
    expect(sourceFiles(root).length).toBeGreaterThan(20);
  });
});

describe('the reader of imports', () => {
  const sandbox = mkdtempSync(join(tmpdir(), 'import-rules-'));
  afterAll(() => rmSync(sandbox, { recursive: true }));
  const names: Record<string, string> = {
    'sdk/protocol': '@reelhost/protocol',
    'sdk/daemon': '@reelhost/daemon',
    'bridge/protocols/reelbolt': '@reelhost/reelbolt-protocol',
    'sdk/typescript': '@reelhost/sdk',
    'broker/executors/session-ops': '@reelhost/session-ops',
    'broker/executors/ffmpeg': '@reelhost/executor-ffmpeg',
    bridge: '@reelhost/bridge',
    broker: '@reelhost/broker',
    'broker/cli': 'reelhost',
    fixtures: '@reelhost/fixtures',
  };
  let repositories = 0;

  /** Builds a repository with one file and returns the violations in it. */
  function complaintsAbout(path: string, text: string, dependencies: string[] = [], others = {}): string[] {
    const repository = join(sandbox, String(repositories++));
    const put = (file: string, content: string): void => {
      mkdirSync(dirname(join(repository, file)), { recursive: true });
      writeFileSync(join(repository, file), content);
    };
    put('package.json', JSON.stringify({ name: 'root', devDependencies: { vitest: '1' } }));
    for (const { dir } of PACKAGE_RULES) {
      const own = path.startsWith(`${dir}/`) ? Object.fromEntries(dependencies.map((name) => [name, '1'])) : {};
      put(join(dir, 'package.json'), JSON.stringify({ name: names[dir], dependencies: own }));
    }
    for (const [file, content] of Object.entries({ ...others, [path]: text })) put(file, content);
    return checkImports(repository).violations.map((violation) => violation.says);
  }

  it.each([
    [
      'a product file that imports fixtures',
      'broker/src/a.ts',
      `import '@reelhost/fixtures/x';`,
      'nothing imports fixtures',
    ],
    [
      'a way around the door of a core',
      'broker/src/a.ts',
      `import './core/state.js';`,
      'only broker/src/core/index.js',
    ],
    [
      'an import that runs up inside a core',
      'broker/src/core/jobs/a.ts',
      `import type { A } from '../peers/a.js';`,
      'jobs must not import from peers',
    ],
    ['a file that imports itself', 'broker/src/a.ts', `import './a.js';`, 'imports itself: broker/src/a.ts'],
    [
      'job records that use the rules of sharing',
      'broker/src/core/jobs/a.ts',
      `import '../sharing/a.js';`,
      'jobs must not import from sharing',
    ],
    ['a folder of the core that is no layer', 'broker/src/core/new/a.ts', `import '../jobs/a.js';`, 'LAYERS'],
    ['a cycle of types', 'bridge/src/a.ts', `import type { A } from './a.js';`, 'imports itself'],
    ['a cycle of re-exported types', 'bridge/src/a.ts', `export type { A } from './a.js';`, 'imports itself'],
    ['a relative path into another package', 'broker/src/a.ts', `import '../../fixtures/x.js';`, 'leaves the package'],
    [
      'the bridge protocol in the broker',
      'broker/src/a.ts',
      `import '@reelhost/reelbolt-protocol';`,
      'must not import',
    ],
    [
      'a static import of a daemon by the command',
      'broker/cli/src/a.ts',
      `import '@reelhost/broker/main';`,
      'must not import',
    ],
    [
      'a remote protocol in the work of the bridge',
      'bridge/src/work/a.ts',
      `import '../upstreams/reelbolt/b.js';`,
      'serves every remote protocol',
    ],
    [
      'a remote language in the socket of the bridge',
      'bridge/src/link/a.ts',
      `import '@reelhost/reelbolt-protocol';`,
      'serves every remote protocol',
    ],
    [
      'an upstream that knows another one',
      'bridge/src/upstreams/bencher/a.ts',
      `import '../reelbolt/b.js';`,
      'must not import another one',
    ],
    [
      'a local job that uses code of the fleet',
      'broker/executors/command/src/task/a.ts',
      `import '../fleet/b.js';`,
      'task must not import from fleet',
    ],
    [
      'a higher layer of the CLI',
      'broker/cli/src/config/a.ts',
      `import '../client/b.js';`,
      'must not import from client',
    ],
    [
      'the local protocol in a planner',
      'sdk/media/src/a.ts',
      `import '@reelhost/protocol/internal';`,
      'must not import',
    ],
    ['the local messages in the gateway', 'bridge/gateway/src/a.ts', `import '@reelhost/protocol';`, 'must not import'],
    ['a command in a layer', 'broker/cli/src/client/a.ts', `import '../up/b.js';`, 'must not import a command'],
    ['an undeclared package', 'bridge/src/a.ts', `import ws from 'ws';`, 'is not in bridge/package.json'],
    ['an undeclared type import', 'bridge/src/a.ts', `type A = import('ws').Server;`, 'is not in bridge/package.json'],
    ['a builtin without its prefix', 'bridge/src/a.ts', `import 'fs';`, 'write node:fs'],
    ['a builtin in a core', 'bridge/src/core/a.ts', `import 'node:fs';`, 'a core must not import node:fs'],
    ['an adapter in a core', 'bridge/src/core/a.ts', `import '../b.js';`, 'a core must not import ../b.js'],
    ['the clock in a core', 'bridge/src/core/a.ts', 'export const a = Date.now();', 'must not use Date.now'],
    ['a new date in a core', 'bridge/src/core/a.ts', 'export const a = new Date();', 'must not use new Date()'],
    ['chance in a core', 'bridge/src/core/a.ts', 'export const a = Math.random();', 'must not use Math.random'],
    ['a timer in a core', 'bridge/src/core/a.ts', 'setTimeout(() => 1, 1);', 'must not use setTimeout'],
    ['the environment in a core', 'bridge/src/core/a.ts', 'export const a = process.env;', 'must not use process'],
    ['a file outside every package', 'scripts/a.ts', 'export {};', 'belongs to no package'],
  ])('sees %s', (_name, path, text, complaint) => {
    expect(complaintsAbout(path, text).join('\n')).toContain(complaint);
  });

  it('sees two folders of the CLI that import each other through different files', () => {
    const others = {
      'broker/cli/src/run/b.ts': '',
      'broker/cli/src/watch/c.ts': '',
      'broker/cli/src/watch/d.ts': `import '../run/b.js';`,
    };
    expect(complaintsAbout('broker/cli/src/run/a.ts', `import '../watch/c.js';`, [], others)).toEqual([
      'imports itself: broker/cli/src/run/ → broker/cli/src/watch/ → broker/cli/src/run/',
    ]);
  });

  it('accepts what the table allows', () => {
    expect(complaintsAbout('broker/src/a.ts', `import '@reelhost/protocol';`, ['@reelhost/protocol'])).toEqual([]);
    expect(complaintsAbout('broker/cli/src/a.ts', `await import('@reelhost/broker/main');`)).toEqual([]);
    expect(complaintsAbout('bridge/src/a.test.ts', `import 'vitest';`)).toEqual([]);
    expect(complaintsAbout('bridge/src/core/a.ts', 'export const at = new Date(0); // setTimeout(')).toEqual([]);
  });
});
