/** Runs the tests of the Python SDK, each file in a process of its own. They use the built broker of this checkout. */
import { execFile } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { requires, requiresThat } from '@reelhost/fixtures/harness';
import { describe, expect, it } from 'vitest';

const HERE = fileURLToPath(new URL('.', import.meta.url));
const TESTS = readdirSync(join(HERE, 'tests')).filter((name) => /^test_.*\.py$/.test(name));

// The tests start some eighty processes. Compiled modules save a quarter of the time of each.
const PYTHON_ENV = { ...process.env, PYTHONPATH: join(HERE, 'src'), PYTHONDONTWRITEBYTECODE: '' };
const LIMIT_MS = 300_000;

/** Runs a test file. Returns its output if it fails, skips a test or runs none. */
function complaints(file: string, env = PYTHON_ENV): Promise<string> {
  const args = ['-W', 'error::ResourceWarning', join('tests', file)];
  return new Promise((resolve) => {
    execFile('python3', args, { cwd: HERE, env, timeout: LIMIT_MS }, (error, stdout, stderr) =>
      resolve(
        error === null && /^Ran [1-9].*\n\nOK$/m.test(stderr)
          ? ''
          : `${error?.message ?? 'not all tests ran'}\n${stdout}${stderr}`,
      ),
    );
  });
}

describe.runIf(requires('python'))('the Python SDK', () => {
  // They mostly wait for processes.
  it.concurrent.each(TESTS)('passes %s', async (file) => expect(await complaints(file)).toBe(''), LIMIT_MS + 10_000);
});

const OLDEST = /^Requires-Python: >=(.+)$/m.exec(readFileSync(join(HERE, 'METADATA'), 'utf8'))[1];
for (const version of [OLDEST, '3.14']) {
  const programs = `/opt/reelhost-ci/python-${version}/bin`;
  const problem = existsSync(join(programs, 'python3')) ? undefined : 'run .ci/install sdks';
  describe.runIf(requiresThat(`python-${version}`, problem))(`the Python SDK on ${version}`, () => {
    const env = { ...PYTHON_ENV, PATH: `${programs}:${process.env['PATH']}` };
    it.concurrent.each(TESTS)(
      'passes %s',
      async (file) => expect(await complaints(file, env)).toBe(''),
      LIMIT_MS + 10_000,
    );
  });
}
