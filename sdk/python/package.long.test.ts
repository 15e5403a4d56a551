/** The wheel and the source archive install into empty environments without a network, and run there. */
import { spawnSync } from 'node:child_process';
import { cpSync, readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { requires } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';

const HERE = fileURLToPath(new URL('.', import.meta.url));
const { version } = JSON.parse(readFileSync(join(HERE, '../../package.json'), 'utf8')) as { version: string };

describe.runIf(requires('python'))('the Python package', () => {
  let folder = '';
  let pip = '';
  beforeAll(async () => {
    folder = await mkdtemp(join(tmpdir(), 'rh-python-'));
    const build = `import sys; sys.path[:0] = [${JSON.stringify(HERE)}]; import build_package as b; b.build_wheel('.'); b.build_sdist('.')`;
    run('python3', '-B', '-c', build);
    // Installing pip takes most of the time of a new environment, so all share this one.
    run('python3', '-m', 'venv', 'tools');
    pip = run(join(folder, 'tools/bin/python'), '-c', 'import pip; print(pip.__path__[0])').trim();
  });
  afterAll(() => rm(folder, { recursive: true, force: true }));

  /** Runs a program in the folder, without the sources of this checkout. Returns its output. */
  function run(program: string, ...args: string[]): string {
    const env = { ...process.env, PYTHONPATH: '', CI: '', PIP_NO_INDEX: '1', PIP_DISABLE_PIP_VERSION_CHECK: '1' };
    const { status, stdout, stderr } = spawnSync(program, args, { cwd: folder, encoding: 'utf8', env });
    expect(status, `${program} ${args.join(' ')}\n${stdout}${stderr}`).toBe(0);
    return `${stdout}${stderr}`;
  }

  it('installs as editable, and imports the sources of the checkout', () => {
    const python = join(folder, 'editable/bin/python');
    run('python3', '-m', 'venv', '--without-pip', 'editable');
    run(python, pip, 'install', '--quiet', '-e', HERE);
    const file = run(python, '-B', '-c', 'import reelhost; print(reelhost.__file__)');
    expect(file.trim()).toBe(join(HERE, 'src/reelhost/__init__.py'));
  });

  it('installs from a copy of its folder, with the licence of the project', () => {
    const python = join(folder, 'copied/bin/python');
    cpSync(HERE, join(folder, 'copy'), { recursive: true, filter: (path) => !path.endsWith('__pycache__') });
    run('python3', '-m', 'venv', '--without-pip', 'copied');
    run(python, pip, 'install', '--quiet', './copy');
    const show = 'import importlib.metadata as m; print(m.distribution("reelhost").read_text("licenses/LICENSE"))';
    expect(run(python, '-c', show)).toBe(`${readFileSync(join(HERE, '../../LICENSE'), 'utf8')}\n`);
  });

  it.each([
    [
      'wheel',
      `reelhost-${version}-py3-none-any.whl`,
      ['handlers', 'executor_core', 'client_core', 'corpus', 'transcripts'],
    ],
    // Both install the same files, so they share the tests.
    ['source archive', `reelhost-${version}.tar.gz`, ['examples']],
  ])('installs from the %s, with its types, and passes its tests', (name, file, tests) => {
    const python = join(folder, name, 'bin/python');
    run('python3', '-m', 'venv', '--without-pip', name);
    run(python, pip, 'install', '--quiet', file);
    const facts = 'import reelhost, importlib.metadata as m, pathlib; print(m.version("reelhost"), reelhost.__file__)';
    expect(run(python, '-c', facts)).toContain(`${version} ${join(folder, name)}`);
    expect(run(python, pip, 'show', '--files', 'reelhost')).toContain('reelhost/py.typed');
    run('tar', 'xzf', `reelhost-${version}.tar.gz`);
    for (const test of tests) {
      const output = run(python, `reelhost-${version}/tests/test_${test}.py`);
      if (test === 'corpus') expect(output).toContain('skipped');
    }
  });
});
