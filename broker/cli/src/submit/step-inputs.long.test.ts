/** A retry of a script whose finished encode has read a file that has changed since. */
import { chmodSync, readFileSync, renameSync, rmSync, symlinkSync, utimesSync } from 'node:fs';
import { join } from 'node:path';
import { requires } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Owner } from '../../tests/owner.js';

const TASK = 'name = "script"\ncommand = ["sh", "-e", "script.sh"]\noutputs = []\nconcurrency = 8';
const ENCODE = 'reelhost run --step encode -- -y -f u8 -i in.raw -f u8 out.raw';

describe.runIf(requires('system-ffmpeg')).concurrent('a retry after a failed upload', () => {
  const owner = new Owner();
  beforeAll(() => owner.up(`[[executor]]\nname = "ffmpeg"\n[[task]]\n${TASK}`));
  afterAll(() => owner.leave());

  async function failUpload(folder: string, steps: string, flags = '') {
    const path = (name: string) => join(owner.dir, folder, name);
    const write = (name: string, text: string) => owner.write(join(folder, name), text);
    write('in.raw', 'old film');
    write('script.sh', `${steps}\ntest -e online\ncp out.raw published`);
    const id = (await owner.spawn('sh', '-c', `cd ${folder} && reelhost submit ${flags} script`).ended).out.trim();
    const failed = await owner.ended(id);
    write('online', '');
    return { id, failed, path, write, published: () => readFileSync(path('published'), 'utf8') };
  }
  type Failed = Awaited<ReturnType<typeof failUpload>>;

  async function expectRefusal({ id, failed, path }: Failed, name: string): Promise<void> {
    const { code, err } = await owner.run('retry', id);
    expect([code, err]).toEqual([2, expect.stringContaining(`${path(name)} has changed since step "`)]);
    expect(err).toContain(`reelhost rerun ${id.slice(0, 8)}`);
    expect(await owner.inspect(id)).toEqual(failed);
  }

  test('is refused if the input was exported again, and a rerun publishes the new film', async () => {
    const job = await failUpload('exported', ENCODE);
    job.write('in.raw', 'new film');
    await expectRefusal(job, 'in.raw');
    await owner.ok('rerun', job.id, '--wait');
    expect(job.published()).toBe('new film');
  });

  test('is refused to an edit too, which leaves the command as it is', async () => {
    owner.write('edited/in.raw', 'old film');
    const submit = `cd edited && reelhost submit --no-outputs -- sh -c '${ENCODE}; exit 7'`;
    const id = (await owner.spawn('sh', '-c', submit).ended).out.trim();
    const failed = await owner.ended(id);
    owner.write('edited/in.raw', 'new film');
    const { code, err } = await owner.spawn('env', 'VISUAL=sed -i s/exit.7/true/', 'reelhost', 'edit', id).ended;
    expect([code, err]).toEqual([2, expect.stringContaining('in.raw has changed since step "encode"')]);
    expect(await owner.inspect(id)).toEqual(failed);
    expect(await owner.ok('jobs', id)).toContain('exit 7');
  });

  test('is refused if an older file took the place of a nested, unchecked input', async () => {
    const job = await failUpload(
      'moved',
      `reelhost submit --step outer -- ${ENCODE.replace('-- ', '--unchecked -- ')}`,
    );
    job.write('other.raw', 'new film');
    utimesSync(job.path('other.raw'), 1, 1);
    renameSync(job.path('other.raw'), job.path('in.raw'));
    await expectRefusal(job, 'in.raw');
  });

  test('is refused if a concat list has changed, or a link in it leads elsewhere', async () => {
    const job = await failUpload(
      'listed',
      `ffmpeg -v error -f u8 -i in.raw a.wav; cp a.wav b.wav; ln -s a.wav link.wav; echo "file $PWD/link.wav" > list
      reelhost run --step encode -- -f concat -safe 0 -i list -f u8 out.raw`,
    );
    rmSync(job.path('link.wav'));
    symlinkSync('b.wav', job.path('link.wav'));
    await expectRefusal(job, 'link.wav');
    rmSync(job.path('link.wav'));
    job.write('list', 'file b.wav');
    await expectRefusal(job, 'list');
  });

  test.for([
    ['has only got another mode', ENCODE, ({ path }: Failed) => chmodSync(path('in.raw'), 0o644)],
    ['is gone', ENCODE, ({ path }: Failed) => rmSync(path('in.raw'))],
    ['was replaced by a later step', `${ENCODE}; reelhost submit --step swap -- sed -i s/old/small/ in.raw`, () => {}],
    [
      'of a plain command has changed',
      'reelhost submit --step copy -- cp in.raw out.raw',
      ({ write }: Failed) => write('in.raw', ''),
    ],
  ] as const)('continues if the input %s', async ([name, steps, change]) => {
    const job = await failUpload(name.replaceAll(' ', '-'), steps);
    change(job);
    await owner.ok('retry', job.id, '--wait');
    expect(job.published()).toBe('old film');
  });

  test('is not checked if it is automatic, so that the script may fetch its input each time', async () => {
    const script = `printf film > in.raw; ${ENCODE}; test -e online || { touch online; exit 1; }`;
    const { failed, published } = await failUpload('fetched', script, '--retries 1');
    expect([failed.state, failed.attempt, published()]).toEqual(['completed', 2, 'film']);
  });
});
