import { runScript } from '@reelhost/daemon/platform/fixed-script';
import { expect, it } from 'vitest';
import { flushRun } from './output-flush.js';

/** The paths that each shell script was asked to flush. Every declared output is a folder, which needs `sync -f`. */
async function flushed(stepRules, outputs) {
  const calls = [];
  const run = async (script, paths) => {
    if (!script.includes('sync -f')) return { exitCode: 12, stderr: '' };
    calls.push(paths);
    return { exitCode: 0, stderr: '' };
  };
  const job = { stepRules, terms: { sessionsDir: '/s' }, signal: new AbortController().signal, log: console };
  await flushRun({ cwd: '/s/1/work', words: [], outputs, isChanged: () => true }, job, { run });
  return calls;
}

it.runIf(process.platform === 'linux').each([
  ['a local job', undefined, undefined, [['/s/1/work']]],
  ['a step of a script', {}, undefined, [['/s/1/work']]],
  ['an offered job', { session_flushed: true }, undefined, []],
  ['an offered job with outputs in its session', { session_flushed: true }, ['/s/1/out'], []],
  ['an offered job with an output elsewhere', { session_flushed: true }, ['/s/1/out', '/srv'], [['/s/1/work', '/srv']]],
])('%s flushes only the file systems that nobody else flushes for it', async (_, stepRules, outputs, expected) => {
  expect(await flushed(stepRules, outputs)).toEqual(expected);
});

it.runIf(process.platform === 'linux').each([
  ['a file system', undefined],
  ['a declared output', ['/tmp']],
])('flushes %s although a shutdown kills the first attempt', async (_, outputs) => {
  for (const killer of ['kill $$', 'sh -c "kill \\$\\$"; exit']) {
    const ends = [];
    const run = async (script, paths) => {
      ends.push(await runScript(ends.length === 0 ? killer : script.replace('sync -f', ':'), paths));
      return ends.at(-1);
    };
    const job = { signal: new AbortController().signal, log: console, progress() {} };
    await flushRun({ cwd: '/tmp', words: [], outputs, isChanged: () => true }, job, { run });
    expect(ends.map(({ exitCode }) => exitCode === 0)).toEqual([false, true]);
  }
});
