import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { builtFile } from './built-file.js';
import { keepSource, startKeptThread } from './kept-code.js';

test('a missing file fails only its use', () => {
  const source = keepSource(() => readFileSync(new URL('missing.js', import.meta.url)));
  expect(source).toThrow('ENOENT');
});

test.each(['commonjs', 'module'])('a thread starts under --input-type=%s', async (type) => {
  const source = keepSource(() => "require('node:worker_threads').parentPort.postMessage('started') // end");
  const thread = startKeptThread(source, { execArgv: [`--input-type=${type}`] });
  expect(await once(thread, 'message')).toEqual(['started']);
});

test('a deleted bundle runs each part once and only on use, but repeats a part that has failed', () => {
  const folder = mkdtempSync(join(tmpdir(), 'reelhost-kept-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const files = {
    'bundle.cjs': `
      exports.runs = [];
      const { loadLate } = require('./bundle-early.cjs');
      require(process.argv[2]).keepBundle(require('node:url').pathToFileURL(__filename).href);
      require('node:fs').rmSync(__dirname, { recursive: true });
      exports.runs.push('started');
      loadLate();
      loadLate();
      for (const attempt of [1, 2]) try { require('./bundle-failing.cjs'); } catch (error) { exports.runs.push(error.message); }
      console.log(exports.runs.join(' '));`,
    'bundle-early.cjs': "exports.loadLate = () => require('./bundle-late.cjs');",
    'bundle-late.cjs': "require('./bundle-cycle.cjs'); require('./bundle.cjs').runs.push('late');",
    'bundle-cycle.cjs': "require('./bundle-late.cjs'); require('./bundle.cjs').runs.push('cycle');",
    'bundle-failing.cjs': "throw new Error('failed');",
    'bundle-unused.cjs': 'not JavaScript',
  };
  for (const [name, source] of Object.entries(files)) writeFileSync(join(folder, name), source);
  const argv = [join(folder, 'bundle.cjs'), fileURLToPath(builtFile('./kept-code.js', import.meta.url))];
  expect(execFileSync(process.execPath, argv, { encoding: 'utf8' })).toBe('started cycle late failed failed\n');
});
