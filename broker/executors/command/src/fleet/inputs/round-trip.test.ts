/** Takes real folders from the scan through their packs to a copy, without a gateway. */
import { execFileSync } from 'node:child_process';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as wait } from 'node:timers/promises';
import { DEFAULT_INPUT_LIMITS } from '@reelhost/daemon/tasks/offered-args';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Delivery } from '../../files/delivery.js';
import { findFiles } from '../sent-files.js';
import { copyInputs } from './input-copy.js';
import { LIST_NAME, packName } from './input-list.js';
import { PackCache } from './pack-cache.js';
import { SavedCheck } from './saved-check.js';
import { SentInputs } from './sent-inputs.js';

vi.mock('../../files/job-origin.js', () => ({
  isFromWatch: async (_socket, job) => job.jobId === 'watched',
  inputsDue: async (_socket, { dueAt = Date.now() }) => ({ all: dueAt, outs: [], others: dueAt }),
}));
vi.mock('@reelhost/engine/internal', () => ({
  SharedInput: class {
    missingBytes = 0;
    constructor(readonly content) {}
    async remove(store) {
      store.removed.push(this);
    }
  },
}));

const { signal } = new AbortController();
/** Longer than the tick of the clock that stamps files. */
const TICK_MS = 25;
const MIB = 'x'.repeat(1024 ** 2);

/** A content that begins with `->` makes a link, and a name that ends with `/` a folder. */
function laptop(tree: Record<string, string>, inputs = ['assets'], limits = {}) {
  const top = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), 'inputs-')));
  onTestFinished(() => fs.rmSync(top, { recursive: true }));
  const at = (name: string) => join(top, 'home/work', name);
  for (const [name, content] of Object.entries(tree)) {
    fs.mkdirSync(name.endsWith('/') ? at(name) : dirname(at(name)), { recursive: true });
    if (content.startsWith('->')) fs.symlinkSync(content.slice(2), at(name));
    else if (!name.endsWith('/')) fs.writeFileSync(at(name), content);
  }
  const store = { removed: [] };
  const packCache = new PackCache(() => store);
  const task = {
    inputs,
    inputLimits: { ...DEFAULT_INPUT_LIMITS, ...limits },
    packCache,
    savedCheck: new SavedCheck(undefined),
  };
  const terms = { sessionsDir: join(top, 'state/sessions') };
  const jobOf = (jobId: string, task = 't') => ({ cwd: at('.'), signal, jobId, task, terms });
  /** @returns a function that starts a job of a batch submitted now, each time in a sender that has restarted */
  async function submit(args) {
    await wait(TICK_MS);
    const job = { ...jobOf('job'), dueAt: Date.now() };
    await wait(TICK_MS);
    return async (out?: string) =>
      (await findFiles({ ...task, savedCheck: new SavedCheck(undefined) }, args, out && at(out), job)).files;
  }
  const find = (args, out?, jobId = 'job') => SentInputs.find(task, args, out, jobOf(jobId));
  const uploads = new Map<object, Buffer>();
  async function carry(sent: SentInputs) {
    const session = fs.mkdtempSync(join(top, 'session-'));
    await sent.stage({
      async stage(source, name) {
        if (source.content && !uploads.has(source)) {
          const chunks = [];
          for await (const chunk of source.content.open()) chunks.push(chunk);
          uploads.set(source, Buffer.concat(chunks));
        }
        fs.writeFileSync(join(session, name), uploads.get(source) ?? source);
      },
    });
    sent.release();
    const packs = Array.from({ length: sent.request.inputs.packs }, (_, index) => join(session, packName(index)));
    const root = join(session, 'in');
    const rules = { task: 't', names: inputs, ...DEFAULT_INPUT_LIMITS };
    const job = { signal, terms: { hostReserveBytes: 0 } };
    const copy = await copyInputs({ list: join(session, LIST_NAME), packs }, rules, root, job);
    const stagedBytes = packs.reduce((sum, pack) => sum + fs.statSync(pack).size, 0);
    return { ...copy, root, tree: treeOf(root), start: relative(root, copy.cwd), stagedBytes };
  }
  const uploadedBytes = () => [...uploads.values()].reduce((sum, { length }) => sum + length, 0);
  /** @returns the names of the files that the program has got */
  async function run(args, out: string, outputs: Record<string, string>, name?: string) {
    const job = jobOf('job', name);
    const sent = await SentInputs.find(task, args, at(out), job);
    const delivery = new Delivery(at(out), sent.guard, job);
    await delivery.prepare();
    const { tree } = await carry(sent);
    const waiting = await delivery.open();
    for (const [name, content] of Object.entries(outputs)) {
      fs.mkdirSync(dirname(join(waiting, name)), { recursive: true });
      fs.writeFileSync(join(waiting, name), content);
    }
    await delivery.commit().finally(() => delivery.discard());
    return Object.keys(tree)
      .filter((name) => !name.endsWith('/'))
      .sort();
  }
  return {
    at,
    find,
    carry,
    run,
    submit,
    packCache,
    store,
    uploadedBytes,
    send: async (args) => carry(await find(args)),
  };
}

function treeOf(root: string): Record<string, string> {
  const entries = fs.readdirSync(root, { recursive: true }).map((name) => {
    const stats = fs.lstatSync(join(root, name));
    expect(stats.isSymbolicLink()).toBe(false);
    return stats.isDirectory() ? [`${name}/`, ''] : [name, fs.readFileSync(join(root, name), 'utf8')];
  });
  return Object.fromEntries(entries);
}

test('files keep their relative positions, and nothing above their common folder is revealed', async () => {
  const { send } = laptop({ 'shot/a.blend': 'a', 'shot/other': 'o', 'textures/b': 'b', 'textures/empty/': '' });
  const { tree, start, args, root } = await send({ file: 'shot/a.blend', assets: 'shot/../textures/' });
  expect(tree).toEqual({ 'shot/': '', 'shot/a.blend': 'a', 'textures/': '', 'textures/b': 'b', 'textures/empty/': '' });
  expect([start, args]).toEqual(['shot', { file: `${root}/shot/a.blend`, assets: `${root}/textures` }]);
});

test.each([
  [{ file: 'p' }, 'p'],
  [{ file: '.' }, 'work'],
  [{ file: ['p/a', 'b'] }, 'p'],
  [{ assets: '["p/a", "b"]' }, ''],
  [{}, ''],
])('with %j the program starts in %j', async (args, start) => {
  expect(await laptop({ 'p/a': 'a', b: 'b' }, ['file', 'assets']).send(args)).toMatchObject({ start });
});

test('the executable bit and the times arrive, with ordinary modes in a private folder', async () => {
  // As in the service.
  const umask = process.umask(0o077);
  onTestFinished(() => void process.umask(umask));
  const { at, send } = laptop({ 'p/run': '#!', 'p/old': '' });
  fs.chmodSync(at('p/run'), 0o4755);
  fs.utimesSync(at('p/old'), 5, 1_000_000_000.5);
  const { root } = await send({ assets: 'p' });
  const [run, old] = ['run', 'old'].map((name) => fs.statSync(`${root}/p/${name}`));
  expect([run.mode & 0o7777, old.mode & 0o7777, old.mtimeMs]).toEqual([0o755, 0o644, 1_000_000_000_500]);
  expect([root, `${root}/p`].map((folder) => fs.statSync(folder).mode & 0o7777)).toEqual([0o700, 0o755]);
});

test('a named link keeps its position, and links between inputs arrive as copies', async () => {
  const far = { '../far/t': 't', '../far/d/u': 'u', tex: '->../far', '../way': '->work' };
  const { at, send } = laptop({ ...far, 'p/a': 'a', 'p/b': '->a', 'p/c': '->../tex/d' });
  const { tree } = await send({ assets: [at('../way/p'), 'tex'] });
  const files = Object.entries(tree).filter(([name]) => !name.endsWith('/'));
  expect(Object.fromEntries(files)).toEqual({ 'p/a': 'a', 'p/b': 'a', 'p/c/u': 'u', 'tex/t': 't', 'tex/d/u': 'u' });
});

test('a file in a linked folder finds what the job names through that link and ..', async () => {
  const { send } = laptop({ 'real/shot/a': 'a', 'real/data/b': 'b', current: '->real/shot' });
  const { tree, start } = await send({ file: 'current/a', assets: 'current/../data' });
  expect([start, tree]).toEqual(['shot', { 'shot/': '', 'shot/a': 'a', 'data/': '', 'data/b': 'b' }]);
});

test.each([
  ['work/p/key is a link that leads out of the inputs', { secret: 's', 'p/key': '->../secret' }],
  ['work/p/up is a link that leads out of the inputs', { 'p/up': '->..' }],
  ['work/p/gone is a link that leads nowhere', { 'p/gone': '->nothing' }],
  ['work/p/self is a link that leads nowhere (ELOOP)', { 'p/self': '->self' }],
  ['work/p/d/loop leads back to a folder that holds it', { 'p/d/loop': '->..' }],
  ['to-b/to-a leads back', { 'p/a/to-b': '->../b', 'p/b/to-a': '->../a' }],
  ['work/p does not exist', { q: '' }],
  ['more than 5 files and folders; raise max_input_files', { 'p/a': '', 'p/b': '', 'p/c/d': '', 'p/e': '' }],
  ['more than 7 bytes; raise max_input_bytes', { 'p/a': '1234', 'p/b': '->a' }],
])('a job fails before any upload: %s', async (message, tree) => {
  const limits = message.startsWith('more') ? { maxFiles: 5, maxBytes: 7 } : {};
  await expect(laptop(tree, ['assets'], limits).find({ assets: 'p' })).rejects.toThrow(message);
});

test('a FIFO, a name that is not UTF-8, and a folder as a plain file fail clearly', async () => {
  const { at, find } = laptop({ 'p/': '', 'q/': '', 'r/': '' });
  execFileSync('mkfifo', [at('p/pipe')]);
  await expect(find({ assets: 'p' })).rejects.toThrow('p/pipe is neither a regular file nor a folder');
  await expect(find({ file: 'r' })).rejects.toThrow('r is not a regular file; to send a folder, add "file" to inputs');
  if (process.platform !== 'linux') return;
  fs.writeFileSync(Buffer.from(at('q/caf\xe9'), 'latin1'), '');
  await expect(find({ assets: 'q' })).rejects.toThrow('q/caf\ufffd has a name that is not UTF-8');
});

test("a watch's job follows no link, and does not get earlier outputs", async () => {
  const { at, find } = laptop({ 'p/a': 'a', link: '->p/a' });
  await expect(find({ file: 'link' }, undefined, 'watched')).rejects.toThrow('a watched job follows no link');
  await expect(find({ assets: 'p' }, at('p/done/a'), 'watched')).rejects.toThrow('the outputs go into the input');
  await expect(find({ assets: 'p' }, at('done/a'), 'watched')).resolves.toBeDefined();
  await expect(find({ file: 'link', assets: 'p' }, at('p/done/a'))).resolves.toBeDefined();
});

test.each([
  ['doc/main', 'main.pdf'],
  ['doc/build', 'build/pages/1.png'],
  ['doc', 'doc/main.pdf'],
])('with out=%s inside an input, a second run gets the same files and replaces %s', async (out, output) => {
  const { at, run } = laptop({ 'doc/main.tex': 'tex', 'doc/main.bib': 'bib' });
  for (const content of ['first', 'second']) {
    const got = await run({ file: 'doc/main.tex', assets: 'doc' }, out, { [output]: content });
    expect(got).toEqual(['doc/main.bib', 'doc/main.tex']);
    expect(fs.readFileSync(at(join(dirname(out), output)), 'utf8')).toBe(content);
  }
});

test("a batch's output frames are not sent as inputs of its later jobs", async () => {
  const { run, uploadedBytes } = laptop({ scene: 's', 'frames/shot-plate': 'p' });
  for (const frame of [1, 2, 3, 1])
    expect(await run({ assets: '.' }, 'frames/shot-', { [`shot-${frame}`]: MIB })).toEqual([
      'work/frames/shot-plate',
      'work/scene',
    ]);
  expect(uploadedBytes()).toBe(2);
});

test('an earlier output is an input of other work, and once it is named or edited', async () => {
  const { at, run } = laptop({ 'p/': '' });
  const again = { 'ab.wav': 'again' };
  await run({ assets: 'p' }, 'p/ab', { 'ab.wav': 'first' });
  expect(await run({ assets: 'p' }, 'p/ab', {}, 'another task')).toEqual(['p/ab.wav']);
  expect(await run({ assets: 'p' }, 'p/a', {})).toEqual(['p/ab.wav']);
  await expect(run({ assets: ['p', 'p/ab.wav'] }, 'p/ab', again)).rejects.toMatchObject({ code: 'output_blocked' });
  fs.appendFileSync(at('p/ab.wav'), ', edited');
  await expect(run({ assets: 'p' }, 'p/ab', again)).rejects.toMatchObject({ code: 'output_blocked' });
  expect(fs.readFileSync(at('p/ab.wav'), 'utf8')).toBe('first, edited');
});

test('a folder of earlier outputs arrives whole if the job names it', async () => {
  const { run } = laptop({ 'p/a.c': 'c' });
  await run({ assets: 'p' }, 'p/build', { 'build/objects/lib/a.o': 'o', 'build/log': 'l' });
  expect(await run({ assets: 'p/build/objects' }, 'p/build', {})).toEqual(['objects/lib/a.o']);
  expect(await run({ assets: ['p', 'p/build/objects'] }, 'p/build', {})).toEqual(['p/a.c', 'p/build/objects/lib/a.o']);
});

test.each(['done/other', 'done/talk', 'done/talk.mp4'])(
  'out=%s lies in no input folder, and gets no record',
  async (out) => {
    const { at, run } = laptop({ 'p/a': 'a', 'done/talk.mp4': 'film' });
    await run({ file: 'done/talk.mp4', assets: 'p' }, out, { [`${out.slice('done/'.length)}.srt`]: 'text' });
    expect(fs.readdirSync(at('done')).filter((name) => !name.endsWith('.srt'))).toEqual(['talk.mp4']);
  },
);

test.each([
  ['inside', (n: number) => ({ file: `shared/${n}`, assets: 'shared' })],
  ['beside', (n: number) => ({ file: `own/${n}`, assets: 'shared' })],
  ['in one array with', (n: number) => ({ assets: [`own/${n}`, 'shared'] })],
])('a batch whose own files lie %s the shared folder reads that once', async (_where, argsOf) => {
  const own = [1, 2, 3].flatMap((n) => [`own/${n}`, `shared/${n}`].map((name) => [name, `file ${n}`]));
  const { find, carry, uploadedBytes } = laptop({ 'shared/big': MIB, ...Object.fromEntries(own) });
  for (const sent of await Promise.all([1, 2].map((n) => find(argsOf(n))))) await carry(sent);
  await carry(await find(argsOf(3)));
  expect(uploadedBytes()).toBeLessThan(MIB.length + 100);
});

test('a file with the same size and a restored time is read again', async () => {
  const { at, send } = laptop({ 'p/a': 'old' });
  fs.utimesSync(at('p/a'), 5, 5);
  await send({ assets: 'p' });
  fs.writeFileSync(at('p/a'), 'new');
  fs.utimesSync(at('p/a'), 5, 5);
  expect((await send({ assets: 'p' })).tree['p/a']).toBe('new');
});

test.each([
  ['grows', (path: string) => fs.appendFileSync(path, '+')],
  ['goes', (path: string) => fs.rmSync(path)],
  ['is overwritten where it has been read', (path: string) => fs.writeFileSync(path, 'y', { flag: 'r+' })],
])('the read of a pack fails before its end if a file %s meanwhile', async (_how, change) => {
  const { at, find } = laptop({ 'p/a': MIB });
  let bytes = 0;
  const stage = async ({ content }) => {
    for await (const chunk of content?.open() ?? []) {
      if (bytes === 0) change(at('p/a'));
      bytes += chunk.length;
    }
  };
  await expect((await find({ assets: 'p' })).stage({ stage })).rejects.toMatchObject({ code: 'input_changed' });
  expect(bytes).toBeLessThan(MIB.length);
});

test('a pack leaves the store when it has been unused for a while, or when the process ends', async () => {
  const { find, packCache, store } = laptop({ a: 'a', b: 'b' });
  const [first, second, other] = await Promise.all(['a', 'a', 'b'].map((file) => find({ file })));
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const removedAfter = async (sent: SentInputs, ms: number) => {
    sent.release();
    await vi.advanceTimersByTimeAsync(ms);
    return store.removed.length;
  };
  expect([await removedAfter(first, 600_000), await removedAfter(second, 600_000)]).toEqual([0, 1]);
  expect(await removedAfter(other, 1_000)).toBe(1);
  await packCache.close();
  expect(store.removed.length).toBe(2);
});

test.each([1, 2, 3])('random jobs over a changing tree get exactly their own files, seed %i', async (seed) => {
  let state = seed * 7_919;
  const below = (limit: number) => {
    state = (state * 48_271) % 2_147_483_647;
    return state % limit;
  };
  const names = ['a b', '.é', '-x', 'e\u0301', '日本\n', '$(x)\\', '..."'];
  const pick = () => names[below(names.length)];
  const content = () => [`${below(1e6)}`, '', `${below(1e6)}`.repeat(60_000)][below(3)];
  const tree = Object.fromEntries(Array.from({ length: 25 }, () => [`d${below(4)}/${pick()}/${pick()}`, content()]));
  const paths = Object.keys(tree);
  const { at, send } = laptop({ ...tree, top: '' });
  for (let job = 0; job < 8; job += 1) {
    const changed = paths[below(paths.length)];
    tree[changed] = content();
    fs.writeFileSync(at(changed), tree[changed]);
    const assets = [1, 2, 3].map(() => paths[below(paths.length)].split('/', 1 + below(3)).join('/'));
    const own = Object.entries(tree).filter(([path]) => assets.some((named) => `${path}/`.startsWith(`${named}/`)));
    const copy = await send({ file: 'top', assets });
    const files = Object.entries(copy.tree).filter(([name]) => !name.endsWith('/'));
    expect(Object.fromEntries(files)).toEqual({ ...Object.fromEntries(own), top: '' });
    expect(copy.stagedBytes).toBe(own.reduce((sum, [, text]) => sum + text.length, 0));
  }
});

test.each([
  ['current/sub/../../data', '../data/d'],
  ['current/sub/../b', 'b'],
])('a file behind a link finds %s as %s', async (assets, reference) => {
  const { at, send } = laptop({ 'real/shot/a': 'a', 'real/shot/b': 'b', 'real/shot/sub/': '', 'real/data/d': 'd' });
  fs.symlinkSync('real/shot', at('current'));
  const { cwd } = await send({ file: 'current/a', assets });
  expect(fs.existsSync(join(cwd, reference))).toBe(true);
});

test.each([
  ['../work/current/a', '../work/current/../data', '../data/d'],
  ['current/a', 'own/../current/../data', '../data/d'],
  ['own/a', 'lib/shot/../data', '../lib/data/d'],
  ['lib/now/a', ['lib/now/../data', 'lib/fonts'], '../fonts/f'],
])('%s, which is sent with %s, finds %s as it does on the sender', async (file, assets, reference) => {
  const links = { current: '->real/shot', lib: '->real', 'real/now': '->shot' };
  const { at, send } = laptop({ 'own/a': 'a', 'real/shot/a': 'a', 'real/data/d': 'd', 'real/fonts/f': 'f', ...links });
  const { cwd } = await send({ file, assets });
  const atHome = fs.readFileSync(`${at('.')}/${dirname(file)}/${reference}`, 'utf8');
  expect(fs.readFileSync(join(cwd, reference), 'utf8')).toBe(atHome);
});

test.each(['p/', 'p/frames/'])('the outputs in the folder %s are not sent with the next job', async (out) => {
  const { at, run } = laptop({ 'p/scene': 'scene' });
  await run({ assets: 'p' }, out, { '1.png': 'first' });
  expect(await run({ assets: 'p' }, out, { '1.png': 'second' })).toEqual(['p/scene']);
  expect(fs.readFileSync(at(`${out}1.png`), 'utf8')).toBe('second');
});

const PROJECT = { 'p/a': 'a', 'p/d/b': 'b', 'q/a': 'other', link: '->p' };
const changed = (path: string) => [expect.stringContaining(`changed after the job was submitted: ${path};`)];

test.each([
  ['echo new >p/a', { assets: 'p' }, 'p/a'],
  ['mv q/a p/a', { assets: 'p' }, 'p/a'],
  ['printf x >x; touch -r p/a x; cp -p x p/a', { assets: 'p' }, 'p/a'],
  ['cp -p q/a p/c', { assets: 'p' }, 'p/c'],
  ['rm p/d/b', { assets: 'p' }, 'p'],
  ['rm -r p/*', { assets: 'p' }, 'p'],
  ['ln -sfn q link', { assets: 'link' }, 'link'],
  ['echo new >p/a', { file: 'p/a' }, 'p/a'],
  ['mv p old; mv q p', { file: 'p/a' }, 'p/a'],
])('after "%s", the later jobs with %j warn, and the next batch does not', async (script, args, name) => {
  const { at, submit } = laptop(PROJECT, 'file' in args ? [] : ['assets']);
  const start = await submit(args);
  expect((await start()).warnings).toEqual([]);
  execFileSync('sh', ['-c', script], { cwd: at('.') });
  expect([(await start()).warnings, (await start()).warnings]).toEqual([changed(at(name)), changed(at(name))]);
  expect((await (await submit(args))()).warnings).toEqual([]);
});

test('a change between two batches, a temporary file, and the outputs of other jobs give no warning', async () => {
  const { at, submit, run } = laptop(PROJECT);
  await (await submit({ assets: 'p' }))();
  fs.rmSync(at('p/d/b'));
  const start = await submit({ assets: 'p' });
  await run({ assets: 'p' }, 'p/1', { 1: 'one' });
  await run({ assets: 'p' }, 'p/frames/2/x', { 'x/deep': 'two' });
  execFileSync('sh', ['-c', ': >p/swap; rm p/swap'], { cwd: at('.') });
  expect((await start('p/frames/3/x')).warnings).toEqual([]);
  fs.writeFileSync(at('p/1'), 'edited');
  expect((await start('p/4')).warnings).toEqual(changed(at('p/1')));
});

test.each([
  [':', 'silent'],
  ['echo new >b; mv b a', 'warned'],
  ['echo more >>a', 'warned'],
  ['printf y 1<>a', 'input_changed'],
  [': >a', 'input_changed'],
])('"%s" during the upload of a single file: %s', async (script, end) => {
  const { at, submit } = laptop({ a: MIB }, []);
  const files = await (await submit({ file: 'a' }))();
  let sent = '';
  const staging = files.stage({
    async stage({ content }) {
      for await (const chunk of content.open()) {
        if (sent === '') execFileSync('sh', ['-c', script], { cwd: at('.') });
        sent += chunk;
      }
    },
  });
  const found = await staging.then(
    () => (files.warnings.length === 0 ? 'silent' : 'warned'),
    ({ code }) => code,
  );
  expect([found, sent === MIB]).toEqual([end, end !== 'input_changed']);
});

test('before its upload, a single file may grow, but a longer version is not cut', async () => {
  const { at, submit } = laptop({ a: 'old' }, []);
  const files = await (await submit({ file: 'a' }))();
  const read = () => files.stage({ stage: ({ content }) => text(content.open()) });
  fs.appendFileSync(at('a'), ' and more');
  expect([await read(), files.warnings]).toEqual(['old', changed(at('a'))]);
  execFileSync('sh', ['-c', 'cp a b; mv b a'], { cwd: at('.') });
  expect(await read()).toBe('old');
  fs.writeFileSync(at('a'), 'new and longer');
  await expect(read()).rejects.toMatchObject({ code: 'input_changed' });
});

test('a large single file that grows before its upload must keep its header too', async () => {
  const { at, submit } = laptop({ a: MIB }, []);
  const files = await (await submit({ file: 'a' }))();
  const read = () => files.stage({ stage: ({ content }) => text(content.open()) });
  fs.appendFileSync(at('a'), 'more');
  expect((await read()) === MIB).toBe(true);
  fs.writeFileSync(at('a'), 'new length', { flag: 'r+' });
  await expect(read().then(() => 'sent')).rejects.toMatchObject({ code: 'input_changed' });
});
