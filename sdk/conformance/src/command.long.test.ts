/** The command: what it says to people and to programs, and its exit codes. */
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { Scope } from '@reelhost/fixtures/harness';
import { afterAll, describe, expect, it } from 'vitest';

const MAIN = fileURLToPath(new URL('../dist/main.js', import.meta.url));
const EXECUTOR = fileURLToPath(new URL('../tests/executor.mjs', import.meta.url));

const scope = new Scope();
afterAll(() => scope.close());

function run(...args: string[]): Promise<{ code: unknown; out: string; err: string }> {
  return new Promise((resolve) => {
    execFile(process.execPath, [MAIN, ...args], (error, out, err) =>
      resolve({ code: error === null ? 0 : error.code, out, err }),
    );
  });
}

/** Two quick checks. The executor with this mistake fails the second. */
const QUICK = ['--only', 'run', '--only', 'fail', '--level', 'v1', '--wait', '2'];
const with_ = (mistake: string): string[] => ['--', process.execPath, EXECUTOR, mistake];

describe('the command', () => {
  it('says that the executor ended, with its code and its last output', async () => {
    const { code, out } = await run('--', 'sh', '-c', 'echo no module named reelhost >&2; exit 2');
    expect(code).toBe(1);
    expect(out).toContain('your command ended with code 2');
    expect(out).toContain('no module named reelhost');
  });

  it('fails an executor that ends with its connection once, before all checks', async () => {
    const { out } = await run(...QUICK, ...with_('ends with its connection'));
    expect(out).toContain('your command ended with code 0');
    expect(out).toContain('0 passed, 1 failed');
  });

  it('does not blame an executor for a second copy or a shell around it, but says what is wrong', async () => {
    // Two copies in one process connect together. A second process might start only after the checks.
    const twice = [1, 2].map((copy) => `import "${pathToFileURL(EXECUTOR)}?${copy}";`).join('');
    const { out } = await run(...QUICK, '--', process.execPath, '--input-type=module', '-e', twice);
    expect(out).toContain('start it with one process for this test');
    const wrapped = ['--', 'sh', '-c', '"$0" "$1"; exit $?', process.execPath, EXECUTOR];
    const stop = await run('--only', 'stop-without-broker', '--only', 'reports-once', ...wrapped);
    expect(stop.out).toContain('write exec before that command');
    expect(stop.out).toContain('1 passed, 1 failed');
  });

  it('passes an executor that sends only a name and a pid, with a warning', async () => {
    const { code, out } = await run(
      '--only',
      'instance-id',
      '--only',
      'pid-namespace',
      ...with_('only a name and a pid'),
    );
    expect([code, out]).toEqual([0, expect.stringContaining('note:   hello has no instance_id')]);
    expect(out).toMatch(/\nwarning: see the notes of instance-id.*\n2 passed, 0 failed/);
  });

  it('tells the author what was seen and what to change', async () => {
    const { code, out } = await run(...QUICK, ...with_('no message'));
    expect(code).toBe(1);
    expect(out).toMatch(/^ok {3}run /m);
    expect(out).toMatch(
      /^FAIL fail .*\n +seen: +error\.message of failed is .*\n +change: Catch the error of the task/m,
    );
    expect(out).toMatch(/\n1 passed, 1 failed, 0 skipped\n$/);
  });

  it('shows one failure, not twenty, if no job works', async () => {
    const { out } = await run('--only', 'run', '--only', 'values', '--only', 'ping', ...with_('JSON in a text'));
    expect(out).toMatch(/^FAIL run .*\n +seen: +result of succeeded is .* instead of \{"n":1\}\n/);
    expect(out).toMatch(/\n0 passed, 1 failed, 0 skipped\n2 checks did not run; they need run\n$/);
  });

  it('prints one JSON document and writes a JUnit report', async () => {
    const junit = join(await scope.tempDir('junit'), 'report.xml');
    const { code, out } = await run(...QUICK, '--json', '--junit', junit, ...with_('no message'));
    expect(code).toBe(1);
    const document = JSON.parse(out);
    expect(document).toMatchObject({ schema: 'reelhost.conformance/1', ok: false, failed: ['fail'] });
    expect(document.checks.map(({ id, outcome }: { id: string; outcome: string }) => [id, outcome])).toEqual([
      ['run', 'passed'],
      ['fail', 'failed'],
    ]);
    const report = readFileSync(junit, 'utf8');
    expect(report).toContain('<testsuite name="reelhost conformance" tests="2" failures="1" skipped="0">');
    expect(report).toMatch(/<testcase classname="v1" name="fail: [^"]+" time="[\d.]+"><failure message="[^"<]+">/);
  });

  it('accepts expected failures, and fails when one of them passes', async () => {
    const file = join(await scope.tempDir('expected'), 'failures');
    writeFileSync(file, '# known\nfail  # no message yet\n');
    const expected = [...QUICK, '--expected-failures', file];
    expect(await run(...expected, ...with_('no message'))).toMatchObject({
      code: 0,
      out: expect.stringContaining('1 passed, 0 failed, 1 failed as expected, 0 skipped'),
    });
    expect(await run(...expected, ...with_(''))).toMatchObject({
      code: 1,
      out: expect.stringContaining('fail passes now; remove it from the file of expected failures'),
    });
    writeFileSync(file, 'no-such-check\n');
    expect(await run(...expected, ...with_(''))).toMatchObject({
      code: 2,
      err: expect.stringContaining('lists unknown checks: no-such-check'),
    });
  });

  it.each([
    [[], 'name the command that starts your executor'],
    [['--only', 'nothing-like-this', '--', 'true'], 'no check has such a name'],
    [['--level', 'v9', '--', 'true'], '--level is v1 or reelhost.1'],
    [['--copies', '0', '--', 'true'], '--copies is a number'],
    [['--wait', 'long', '--', 'true'], '--wait is a number'],
    [['--expected-failures', '/no/such/file', '--', 'true'], '/no/such/file'],
    [['python3', 'executor.py'], '--'],
  ])('refuses %j', async (args, sentence) => {
    const { code, err } = await run(...args);
    expect(code).toBe(2);
    expect(err).toContain(sentence);
  });
});
