/** What a program can do with the neighbours of `out` and with the user's fonts, within and beyond the limits. */
import { readdirSync, readFileSync, symlinkSync, truncateSync, utimesSync } from 'node:fs';
import { SECRET_FILES_VARIABLE } from '@reelhost/daemon/tasks/task-sandbox';
import { requires } from '@reelhost/fixtures/harness';
import { describe, expect, test } from 'vitest';
import { makeDesk, sh } from './task.test-kit.js';

const isUsable = requires('bubblewrap');
const SLOW = { timeout: 120_000 };
const TOO_LARGE = 65 * 2 ** 20;

/** Its scripts run in `docs/a`, the folder of `out`. */
async function makeFolder(grant = 'docs', start = 'docs/a') {
  const desk = await makeDesk();
  desk.write('docs/a/log', 'old ');
  const run = (script: string, env = {}) =>
    desk.run(sh(`set -e; cd ~/docs/a; ${script}`, '{out}'), {
      args: { out: desk.path('docs/a/result') },
      sandbox: { read: [desk.path(grant)] },
      env,
      job: { cwd: desk.path(start) },
    });
  return { desk, run, read: (name: string) => readFileSync(desk.path(`docs/a/${name}`), 'utf8') };
}

describe.runIf(isUsable)('the neighbours of out', SLOW, () => {
  test.each([
    ['docs/a', 'work'],
    ['docs', 'docs/a'],
  ])('are private copies with their times and modes (read %s, start in %s)', async (grant, start) => {
    const { desk, run, read } = await makeFolder(grant, start);
    for (const name of ['gone', 'build/deep/x', 'build/same']) desk.write(`docs/a/${name}`, 'old ');
    utimesSync(desk.write('docs/a/tool', '', 0o750), 1_000, 1_000);
    symlinkSync('../log', desk.path('docs/a/build/link'));
    const change = 'printf "new " | tee log build/deep/x build/more; rm gone';
    const { result } = await run(`{ cat log; ${change}; cat build/link; stat -c '%a %Y' tool; } >"$1"`);
    expect(read('result')).toBe('old new new 750 1000\n');
    expect(result.warnings).toEqual([expect.stringMatching(/^not kept: log, build\/deep\/x, build\/more; /)]);
    expect(['log', 'gone', 'build/deep/x'].map(read)).toEqual(['old ', 'old ', 'old ']);
    expect(readdirSync(desk.path('docs/a')).sort()).toEqual(['build', 'gone', 'log', 'result', 'tool']);
  });

  test('fail a job without outputs only if it has changed one', async () => {
    const { run } = await makeFolder();
    expect((await run('cat log')).result).toEqual({ exitCode: 0, stdout: 'old ', stderr: '' });
    expect((await run('echo new >log')).error.code).toBe('output_missing');
  });

  test('include neither a secret nor what a link leads to', async () => {
    const { desk, run } = await makeFolder();
    const secrets = ['docs/a/key', 'docs/a/sub/key'].map((name) => desk.write(name, 'secret'));
    desk.write('private/tax', 'secret');
    symlinkSync(desk.path('private'), desk.path('docs/a/sub/link'));
    const script = 'cat log key sub/key sub/link/tax || :; mv sub moved; ln -s ~/private sub; cat moved/key >"$1" || :';
    expect((await run(script, { [SECRET_FILES_VARIABLE]: JSON.stringify(secrets) })).result.stdout).toBe('old ');
    expect(readFileSync(desk.path('docs/a/result'), 'utf8')).toBe('');
    expect(readdirSync(desk.path('private'))).toEqual(['tax']);
  });

  test('are read-only beyond the limits', async () => {
    const { desk, run, read } = await makeFolder();
    truncateSync(desk.write('docs/a/large', 'big '), TOO_LARGE);
    for (let at = 0; at <= 200; at += 1) desk.write(`docs/a/many/${at}`, 'one');
    const change = 'rm log; : >large.temp; mv large.temp large || :; rm many/7 || :';
    await run(`${change}; head -qc 4 large many/7 >"$1"`);
    expect(read('result')).toBe('big one');
  });

  test("can be replaced at any size if they are an encoder's statistics", async () => {
    const { desk, run, read } = await makeFolder();
    truncateSync(desk.write('docs/a/log.mbtree', 'big '), TOO_LARGE);
    await run('{ head -c 4 log.mbtree; printf new >temp; mv temp log.mbtree; cat log.mbtree; } >"$1"');
    expect([read('result'), read('log.mbtree').length]).toEqual(['big new', TOO_LARGE]);
  });

  test('leave the name of a large file free in a folder that only collects results', async () => {
    const { desk, run, read } = await makeFolder('docs', 'work');
    for (const name of ['scratch', 'video']) truncateSync(desk.write(`docs/a/${name}`), TOO_LARGE);
    const { result } = await run('printf new >scratch; cp scratch "$1"');
    expect(read('result')).toBe('new');
    expect(result.warnings).toEqual([expect.stringMatching(/^not kept: scratch; /)]);
  });
});

describe.runIf(isUsable)('fonts beyond the limits', SLOW, () => {
  test.each(['work/x', 'x'])('can be read and replaced, with out=%s', async (out) => {
    const desk = await makeDesk();
    const large = desk.write('.fonts/large.ttf', 'big ');
    truncateSync(large, TOO_LARGE);
    for (let at = 0; at <= 1_000; at += 1) desk.write(`.fonts/many/${at}.ttf`, 'one ');
    const replace = 'printf new >a.ttf; cp -f a.ttf large.ttf; cat large.ttf';
    const script = `set -e; cd ~/.fonts; head -qc 4 large.ttf many/7.ttf; ${replace}; : >"$1"`;
    const { result } = await desk.run(sh(script, '{out}'), { args: { out: desk.path(out) } });
    expect(result).toEqual({ exitCode: 0, stdout: 'big one new', stderr: '' });
    expect(readFileSync(large)).toHaveLength(TOO_LARGE);
    expect(readdirSync(desk.path('.fonts')).sort()).toEqual(['large.ttf', 'many']);
  });
});
