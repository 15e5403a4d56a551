/** What a job reads if input waits for a `submit` without `--stdin`. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { requires } from '@reelhost/fixtures/harness';
import { afterAll, describe, expect, it } from 'vitest';
import { User } from '../../tests/user.js';

const task = (name: string, command: string[], more = '') =>
  `[[task]]\nname = "${name}"\ncommand = ${JSON.stringify(command)}\noutputs = []\n${more}\n`;
const user = new User(
  task('sort', ['sort']) +
    task('named', ['sort', '/dev/stdin']) +
    task('boxed', ['sort'], 'sandbox = true') +
    task('say', ['echo', '{word}']),
);
afterAll(() => user.leave(), 90_000);

/** `piped` ends only after its writer has, so the lines wait before the command starts. */
const PRELUDE = `piped() { local lines=$1; shift; exec 3< <(printf "$lines"); wait $!; "$@" <&3 3<&-; }
queue() { reelhost submit --no-outputs "$@"; }
`;
const shell = (script: string) => user.spawn('bash', '-c', PRELUDE + script).ended;
const read = (name: string) => readFileSync(join(user.dir, name), 'utf8');
const FAILED = { code: 1, err: expect.stringMatching(/Bad file descriptor.*--stdin -.*<\/dev\/null/) };

describe.runIf(requires('linux'))('input that is not passed on', { timeout: 120_000 }, () => {
  it('fails a command that reads it, also in a rerun, until that gets input', async () => {
    user.write('sorted', 'earlier\n');
    const first = await shell(`piped 'b\\na\\n' queue --json -- sort -o sorted`);
    const { id } = JSON.parse(first.out);
    expect(await user.run('wait', id)).toMatchObject(FAILED);
    expect(await user.run('rerun', '--wait', id)).toMatchObject(FAILED);
    expect(read('sorted')).toBe('earlier\n');
    expect(await shell(`piped 'b\\na\\n' reelhost rerun --wait --stdin - ${id}`)).toMatchObject({ code: 0 });
    expect(read('sorted')).toBe('a\nb\n');
  });

  it.each([
    ['a task', 'piped a reelhost submit --wait sort'],
    ['a batch', 'echo sort > one; queue --wait --batch one < one >&2'],
  ])('fails %s that reads it', async (_, script) => {
    expect(await shell(script)).toMatchObject(FAILED);
  });

  it.runIf(requires('bubblewrap'))('fails a task in a sandbox that reads it', async () => {
    expect(await shell('piped a reelhost submit --wait boxed')).toMatchObject(FAILED);
  });

  it('is refused for a command that would open it by name', async () => {
    const refusal = { code: 2, out: '', err: expect.stringContaining('--stdin -') };
    expect(await shell('piped a queue -- sort /dev/stdin')).toMatchObject(refusal);
  });

  it('fails a task that would open it by name', async () => {
    const failed = { code: 1, err: expect.stringMatching(/\/dev\/stdin empty.*--stdin -/) };
    expect(await shell('piped a reelhost submit --wait named')).toMatchObject(failed);
    expect(await shell('piped a reelhost submit --wait --stdin - named')).toMatchObject({ code: 0 });
  });

  it("stays with a loop, whose task's jobs can be repeated", async () => {
    const loop = 'loop() { while read word; do reelhost submit say $word; done; }; piped "a\\nb\\n" loop';
    const { out, err } = await shell(loop);
    const ids = out.trim().split('\n');
    const results = await Promise.all(ids.map((id) => user.ok('wait', id)));
    results.push(await user.ok('rerun', '--wait', ids[0]));
    expect([err, ...results.map((result) => JSON.parse(result).stdout)]).toEqual(['', 'a\n', 'b\n', 'a\n']);
  });

  it.runIf(requires('system-ffmpeg'))('does not disturb ffmpeg', async () => {
    const ffmpeg = 'ffmpeg -v error -f lavfi -i anullsrc=r=8000:cl=mono -t 1 -f u8 silence';
    expect(await shell(`piped q queue --follow -- ${ffmpeg}`)).toMatchObject({ code: 0 });
    expect(readFileSync(join(user.dir, 'silence'))).toHaveLength(8_000);
  });

  it.each([
    ['a closed, empty pipe', `piped '' queue --wait -- sort -r`],
    ['an open, empty pipe', 'mkfifo idle; queue --wait -- sort -r <> idle'],
    ['a file that has been read', 'echo a > line; { read a; queue --wait -- sort -r; } < line'],
    ['the pipe of a batch', 'piped sort queue --wait --batch -'],
    ['the file of a batch', 'echo sort > list; queue --wait --batch /dev/stdin < list'],
  ])('is not %s', async (_, script) => {
    expect(await shell(script)).toMatchObject({ code: 0, err: expect.not.stringContaining('warning') });
  });
});
