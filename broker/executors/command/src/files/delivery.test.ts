/** What a sender does with the names and sizes that a runner claims. */
import { execFileSync } from 'node:child_process';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import {
  chmodSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { requires } from '@reelhost/fixtures/harness';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Delivery } from './delivery.js';
import { plainName } from './out-name.js';

const session = {
  async publish(_path, to) {
    mkdirSync(dirname(to), { recursive: true });
    writeFileSync(to, 'new');
    return { bytes: 3, sha256: '' };
  },
};
const files = (suffixes: string[], bytes = 3) => suffixes.map((suffix) => ({ suffix, file: { path: 'any', bytes } }));

async function prepared() {
  const dir = mkdtempSync(join(tmpdir(), 'delivery-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  mkdirSync(join(dir, 'done/a.d'), { recursive: true });
  for (const name of ['a.png', 'a.txt', 'a.d/kept']) writeFileSync(join(dir, 'done', name), 'old');
  symlinkSync('../target', join(dir, 'done/a.link'));
  const delivery = new Delivery(join(dir, 'done/a'), join(dir, 'done/a.png'), { jobId: 'job', task: 'ocr' });
  await delivery.prepare();
  const contents = () =>
    readdirSync(dir, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map(
        ({ parentPath, name }) =>
          `${join(parentPath, name).slice(dir.length)}: ${readFileSync(join(parentPath, name))}`,
      )
      .sort();
  const deliver = (outputs) =>
    delivery
      .fetch(session, outputs)
      .then(() => delivery.commit())
      .finally(() => delivery.discard());
  return { dir, delivery, deliver, contents };
}

test.each([
  ...['/../b', '/../../../b', '/..', '//b', '/./b', '/', '\0'].map((suffix) => [suffix, 3, 'unsafe name'] as const),
  ['.bin', 1, 'another size'],
  ['.txt', 3, 'the same file'],
  ['.png', 3, "the job's input"],
  ['.link', 3, 'a link'],
  ['.link/b', 3, 'a link'],
  ['.d', 3, 'not a regular file'],
  ['.d/kept/b', 3, 'not a folder'],
])('with the output %j of %d bytes, none is written', async (suffix, bytes, message) => {
  const { deliver, contents } = await prepared();
  const before = contents();
  await expect(deliver([...files(['.txt']), ...files([suffix], bytes)])).rejects.toThrow(message);
  expect(contents()).toEqual(before);
});

test.each(['a.txt/', 'a.txt/b', 'a.txt/b/c'])('out=%s says that a file is in the way', async (out) => {
  const { dir } = await prepared();
  const delivery = new Delivery(`${dir}/done/${out}`, '', { jobId: 'job', task: 'ocr' });
  await expect(delivery.prepare()).rejects.toThrow(/needs the folder .*a\.txt.*choose another out/);
});

test.runIf(requires('program:setfacl')).each([
  ['644', 'user::rw- user:4321:r-- group::--- mask::r-- other::---'],
  ['755', 'user::rwx user:4321:r-- group::--- mask::r-x other::---'],
  ['600', 'user::rw- user:4321:r-- group::--- mask::--- other::---'],
])('an output of mode %s in place of a file with an ACL gets %s', async (mode, expected) => {
  const { dir, delivery } = await prepared();
  const [output, file] = [`${await delivery.open()}/a.txt`, `${dir}/done/a.txt`];
  writeFileSync(output, 'new');
  chmodSync(output, mode);
  execFileSync('setfacl', ['--set', 'u::rw,u:4321:r,g::-,o::-', file]);
  await delivery.commit();
  const acl = execFileSync('getfacl', ['-cnEp', file], { encoding: 'utf8' }).trim().replaceAll('\n', ' ');
  expect([readFileSync(file, 'utf8'), acl]).toEqual(['new', expected]);
});

test.runIf(requires('program:setfacl'))(
  'a replaced file keeps its ACL or its lack of one, whatever the output has',
  async () => {
    const { dir, delivery } = await prepared();
    const staging = await delivery.open();
    const names = Array.from({ length: 30 }, (_, at) => `a ${at}\n.png`);
    for (const name of names) {
      writeFileSync(`${dir}/done/${name}`, 'old', { mode: 0o640 });
      writeFileSync(`${staging}/${name}`, 'new');
    }
    execFileSync('setfacl', ['-m', 'u:4321:r', `${dir}/done/${names[7]}`, `${staging}/${names[20]}`]);
    const acls = () => execFileSync('getfacl', ['-n', ...names], { cwd: `${dir}/done`, encoding: 'utf8' });
    const before = acls();
    await delivery.commit();
    expect([acls(), readFileSync(`${dir}/done/${names[7]}`, 'utf8')]).toEqual([before, 'new']);
  },
);

test.runIf(requires('program:setfacl'))('100 files with different ACLs need no process', async () => {
  const { dir, delivery } = await prepared();
  const staging = await delivery.open();
  const names = Array.from({ length: 100 }, (_, at) => `a${at}.png`);
  for (const name of names) {
    writeFileSync(`${dir}/done/${name}`, 'old');
    writeFileSync(`${staging}/${name}`, name);
  }
  const options = { cwd: `${dir}/done`, encoding: 'utf8' } as const;
  const input = names.map((name, at) => `# file: ${name}\nu::rw\nu:${4000 + at}:r\ng::-\nm::r\no::-\n\n`).join('');
  execFileSync('setfacl', ['--restore=-'], { ...options, input });
  const acls = () => execFileSync('getfacl', ['-n', ...names], options);
  const [before, onSpawn] = [acls(), vi.fn()];
  expect(before).toContain('user:4099:r--');
  subscribe('child_process', onSpawn);
  await delivery.commit().finally(() => unsubscribe('child_process', onSpawn));
  expect([acls(), names.map((name) => readFileSync(`${dir}/done/${name}`, 'utf8'))]).toEqual([before, names]);
  expect(onSpawn).not.toHaveBeenCalled();
});

test("the sender's umask decides the mode of a new output, but not of one that replaces a file", async () => {
  const { dir } = await prepared();
  chmodSync(`${dir}/done/a.txt`, 0o664);
  const delivery = new Delivery(`${dir}/done/a`, '', { jobId: 'job', task: 'ocr', umask: 0o077 }, true);
  const publish = async (_path, to) => {
    writeFileSync(to, 'new');
    return { bytes: 3, sha256: '' };
  };
  await delivery.fetch({ publish }, files(['.txt', '.new']));
  await delivery.commit();
  expect(['txt', 'new'].map((end) => statSync(`${dir}/done/a.${end}`).mode & 0o777)).toEqual([0o664, 0o600]);
});

test('the folders within names count against the limit of outputs', async () => {
  const { deliver, contents } = await prepared();
  const before = contents();
  const deep = Array.from({ length: 101 }, (_, at) => `-${at}${'/d'.repeat(99)}`);
  await expect(deliver(files(deep))).rejects.toThrow('more than 10000 files and folders');
  expect(contents()).toEqual(before);
});

test.each([
  ['my talk', ['.m3u8', '0.ts'], plainName('my talk'), true],
  ['my talk', ['.txt', '.pdf'], 'my_talk', false],
  ['my talk', ['.pdf'], plainName('my talk'), false],
  ['Grüße', ['.m3u8', '0.ts'], plainName('Grüße'), false],
])('out=%j with the outputs %j that contain %j is refused: %j', async (out, suffixes, name, isRefused) => {
  const { dir } = await prepared();
  // The name spans two reads.
  const content = Buffer.from(' '.repeat(65_530) + name);
  const publish = async (_path, to) => {
    writeFileSync(to, content);
    return { bytes: content.length, sha256: '' };
  };
  const delivery = new Delivery(join(dir, out), '', { jobId: 'job', task: 'hls' });
  const fetched = delivery.fetch({ publish }, files(suffixes, content.length));
  await (isRefused ? expect(fetched).rejects.toThrow('"my talk.m3u8" refers to') : fetched);
});

test('the advised out keeps the extension, from which a program may take its format', async () => {
  const { dir } = await prepared();
  const content = plainName('my talk.m3u8');
  const publish = async (_path, to) => {
    writeFileSync(to, content);
    return { bytes: content.length, sha256: '' };
  };
  const delivery = new Delivery(join(dir, 'my talk.m3u8'), '', { jobId: 'job', task: 'hls' });
  const fetched = delivery.fetch({ publish }, files(['', '-0.ts'], content.length));
  await expect(fetched).rejects.toThrow('such as "my talk/index.m3u8"');
});

test('files are replaced and folders merged, and nothing of a lost run stays', async () => {
  const { delivery, deliver, contents } = await prepared();
  await delivery.fetch(session, files(['.lost']));
  await deliver(files(['.txt', '.d/b']));
  const copy = expect.stringMatching(/^\/done\/.reelhost-kept-\d+\/lasting\/a.txt.~\d+~: old$/);
  const ignored = expect.stringMatching(/\/\.gitignore: \*\n$/);
  expect(contents()).toEqual([
    ignored,
    copy,
    '/done/a.d/b: new',
    '/done/a.d/kept: old',
    '/done/a.png: old',
    '/done/a.txt: new',
  ]);
});

test('another job removes what a dead process has left, but not the files of a job that runs', async () => {
  const { dir, delivery, contents } = await prepared();
  const before = contents();
  await delivery.fetch(session, files(['.txt']));
  const prepareNext = (Kind) => new Kind(join(dir, 'done/a'), '', { jobId: 'next', task: 'ocr' }).prepare();
  await prepareNext(Delivery);
  expect(contents()).toHaveLength(before.length + 1);
  vi.resetModules();
  await prepareNext((await import('./delivery.js')).Delivery);
  expect(readdirSync(join(dir, 'done')).sort()).toEqual(['a.d', 'a.link', 'a.png', 'a.txt']);
});

test('a link in place of the hidden folder is not followed', async () => {
  const { dir, delivery, contents } = await prepared();
  const before = contents();
  await delivery.fetch(session, []);
  const [hidden] = readdirSync(join(dir, 'done')).filter((name) => name.endsWith('.partial'));
  await delivery.discard();
  symlinkSync('a.d', join(dir, 'done', hidden));
  await expect(delivery.fetch(session, files(['.txt']))).rejects.toThrow('it is a link');
  rmSync(join(dir, 'done', hidden), { recursive: true });
  expect(contents()).toEqual(before);
});

test('jobs that end together merge their folders into the same new out', async () => {
  const { dir } = await prepared();
  const frames = [1, 2, 3, 4, 5, 6, 7, 8];
  const deliveries = frames.map(
    (frame) => new Delivery(join(dir, 'frames'), '', { jobId: `${frame}`, task: 'render' }),
  );
  for (const [at, delivery] of deliveries.entries()) {
    await delivery.prepare();
    await delivery.fetch(session, files([`/${frames[at]}.png`, `/depth/${frames[at]}.exr`]));
  }
  await Promise.all(deliveries.map((delivery) => delivery.commit().finally(() => delivery.discard())));
  expect(readdirSync(join(dir, 'frames'), { recursive: true }).sort()).toEqual(
    ['depth', ...frames.flatMap((frame) => [`${frame}.png`, `depth/${frame}.exr`])].sort(),
  );
  expect(readdirSync(dir).sort()).toEqual(['done', 'frames']);
});

test.each([...['', '..', '../b', '/b'].map((suffix) => [suffix, 'unsafe name']), ['.reelhost-outputs', 'reserved']])(
  'a folder as out does not take the output %j',
  async (suffix, message) => {
    const { dir, contents } = await prepared();
    const before = contents();
    const delivery = new Delivery(join(dir, 'done/'), '', { jobId: 'job', task: 'frames' });
    await delivery.prepare();
    const delivered = delivery.fetch(session, files(['1.png', suffix])).then(() => delivery.commit());
    await expect(delivered.finally(() => delivery.discard())).rejects.toThrow(message);
    expect(contents()).toEqual(before);
  },
);
