/**
 * The agent is the program that reads and writes one workspace's files for the executor. It runs in the container that
 * keeps the workspace's volume mounted, where the untrusted project cannot reach it. The executor sends the agent's
 * source on each start, so both have the same version. The agent's only argument is the quota, as JSON.
 *
 * The agent follows no link that the project made (folders.ts), and opens only regular files, without blocking.
 */
import {
  type BigIntStats,
  closeSync,
  constants,
  fstatSync,
  lstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readSync,
  renameSync,
  unlinkSync,
  writeSync,
} from 'node:fs';
import { basename, dirname } from 'node:path';
import { removeTree } from '@reelhost/daemon/fs/folder-tree';
import {
  above,
  codeOf,
  FOLDER,
  inFolder,
  inside,
  invalid,
  isName,
  opened,
  Refusal,
  ROOT,
  unlessMissing,
} from './folders.js';
import { type AgentOps, FILES_GONE, frame, type Look, type Names, type Quota, TEMPORARY_FOLDER } from './protocol.js';
import { Ledger } from './quota.js';
import { copyTemplate, packagePath } from './template.js';

/**
 * Matches the temporary name, in the workspace's root, of a file that is being written. An op may not use such a name.
 */
const PART = /^\.part-[0-9a-f]{18}$/;
const MAX_ENTRIES = 20_000;
const MAX_LIST_BYTES = 3 * 1024 ** 2;
/** The depth limit of a listing. It is deeper than any path that an op can name. */
const MAX_DEPTH = 512;

const SAFELY = constants.O_NOFOLLOW | constants.O_NONBLOCK;

const ledger = new Ledger(JSON.parse(process.argv[1] as string) as Quota);

/**
 * Calls `work` with the descriptor of an entry's parent folder and the entry's name, for reading only. Unlike `above`,
 * it follows the workspace's links to the packages in the image.
 */
function aboveReadable<T>(names: Names, work: (folder: number, name: string) => T): T {
  const real = packagePath(names);
  if (real === undefined) return above(names, false, work);
  return opened(dirname(real), FOLDER, (folder) => work(folder, basename(real)));
}

function stateOf(stats: BigIntStats): string {
  return `${stats.ino}:${stats.size}:${stats.mtimeNs}:${stats.ctimeNs}`;
}

const MISSING: Look = { kind: 'missing', bytes: 0, state: '' };

function lookIn(folder: number, name: string): Look {
  const stats = lstatSync(inside(folder, name), { bigint: true, throwIfNoEntry: false });
  if (stats === undefined) return MISSING;
  if (stats.isDirectory()) return { kind: 'folder', bytes: 0, state: '' };
  if (stats.isSymbolicLink()) throw invalid('it is a symbolic link');
  if (!stats.isFile()) throw invalid('it is neither a regular file nor a folder');
  return { kind: 'file', bytes: Number(stats.size), state: stateOf(stats) };
}

/**
 * Returns the kind and size that a listing shows for a symbolic link. A link to one of the image's packages is shown as
 * its target. The listing leaves out the package's contents, because they would exceed its limit on entries.
 */
function lookThrough(path: string): Pick<Look, 'bytes'> & { readonly kind: string } {
  try {
    return aboveReadable(path.split('/'), lookIn);
  } catch {
    return { kind: 'link', bytes: 0 };
  }
}

function list(names: Names, depth: number): Buffer {
  const entries: string[] = [];
  let bytes = 0;
  const add = (path: string, kind: string, size: number): void => {
    const line = JSON.stringify({ path, kind, bytes: size });
    entries.push(line);
    bytes += Buffer.byteLength(line) + 1;
    if (entries.length > MAX_ENTRIES || bytes > MAX_LIST_BYTES)
      throw new Refusal('output_too_large', 'the listing is too long; list a folder further down, or fewer levels');
  };
  const visit = (folder: number, prefix: string, left: number): void => {
    // Read names as bytes, so that one that is not UTF-8 is still listed, although no path can name it.
    for (const name of readdirSync(inside(folder, '.'), 'buffer')) {
      const real = Buffer.concat([Buffer.from(inside(folder, '')), name]);
      const stats = lstatSync(real, { throwIfNoEntry: false });
      if (stats === undefined) continue;
      const path = prefix + name.toString();
      // Hide temporary files, which a stopped op may have left. A later op removes them.
      if (PART.test(path) || path === TEMPORARY_FOLDER) continue;
      if (stats.isFile()) add(path, 'file', stats.size);
      else if (stats.isSymbolicLink()) {
        const target = lookThrough(path);
        add(path, target.kind, target.bytes);
      } else if (!stats.isDirectory()) add(path, 'other', 0);
      else {
        add(path, 'folder', 0);
        if (left <= 1) continue;
        try {
          opened(real, FOLDER, (next) => visit(next, `${path}/`, left - 1));
        } catch (error) {
          // Ignore file system errors, because the folder may have been removed or made unreadable meanwhile.
          if (error instanceof Refusal) throw error;
        }
      }
    }
  };
  const prefix = names.map((name) => `${name}/`).join('');
  const begin = (folder: number): void => visit(folder, prefix, Math.min(depth, MAX_DEPTH));
  const real = packagePath(names);
  if (real === undefined) inFolder(names, false, begin);
  else opened(real, FOLDER, begin);
  return Buffer.from(`[${entries.join(',')}]`);
}

function partPath(part: string): string {
  if (!PART.test(part)) throw invalid('a name is not allowed');
  return `${ROOT}/${part}`;
}

type Answer<K extends keyof AgentOps> = AgentOps[K]['answer'] | Buffer;
type Ops = {
  readonly [K in keyof AgentOps]: (ask: AgentOps[K]['ask'], body: Buffer) => Answer<K> | Promise<Answer<K>>;
};
/** The handler of each request. A returned buffer becomes the body of the response. */
const OPS: Ops = {
  look: ({ names }) =>
    names.length === 0
      ? { kind: 'folder', bytes: 0, state: '' }
      : unlessMissing(MISSING, () => aboveReadable(names, lookIn)),
  read: ({ names, state, position, length }) =>
    aboveReadable(names, (folder, name) =>
      opened(inside(folder, name), constants.O_RDONLY | SAFELY, (file) => {
        if (stateOf(fstatSync(file, { bigint: true })) !== state) throw new Refusal('changed', 'the file was changed');
        const body = Buffer.allocUnsafe(length);
        return body.subarray(0, readSync(file, body, 0, length, position));
      }),
    ),
  prepare: ({ names }) => {
    if (packagePath(names.slice(0, -1).slice(0, 2)) !== undefined)
      throw invalid('the packages of the image are read-only');
    const isThere = (count: number): boolean =>
      unlessMissing(false, () => inFolder(names.slice(0, count), false, () => true));
    let present = names.length - 1;
    while (!isThere(present)) present -= 1;
    ledger.charge(0, names.length - 1 - present);
    return above(names, true, lookIn);
  },
  write: ({ part, position }, body) => {
    const begin = position === 0 ? constants.O_CREAT : 0;
    ledger.charge(body.length, position === 0 ? 1 : 0);
    return opened(partPath(part), constants.O_WRONLY | begin | SAFELY, (file) => {
      for (let done = 0; done < body.length; ) done += writeSync(file, body, done, body.length - done, position + done);
      return { file: String(fstatSync(file, { bigint: true }).ino) };
    });
  },
  finish: ({ part, file, names }) =>
    above(names, false, (folder, name) => {
      try {
        renameSync(partPath(part), inside(folder, name));
      } catch (error) {
        if (codeOf(error) === 'EISDIR') throw invalid('it is a folder');
        // The temporary file may be missing because an earlier request has renamed it, and that response was lost.
        if (codeOf(error) !== 'ENOENT') throw error;
        if (!lookIn(folder, name).state.startsWith(`${file}:`))
          throw new Refusal('changed', 'the file was removed while it was written');
      }
      return {};
    }),
  drop: ({ part }) => unlessMissing({}, () => unlinkSync(partPath(part)) ?? {}),
  list: ({ names, depth }) => list(names, depth),
  remove: async ({ names }) => {
    // Keep the parent folder open while its entry is removed, because the entry's path uses that descriptor.
    const open = unlessMissing(undefined, () =>
      inFolder(names.slice(0, -1), false, (folder) => openSync(inside(folder, '.'), FOLDER)),
    );
    if (open === undefined) return { removed: false };
    try {
      const name = names.at(-1);
      if (!isName(name)) throw invalid('it is the workspace itself');
      const path = inside(open, name);
      if (lstatSync(path, { throwIfNoEntry: false }) === undefined) return { removed: false };
      await removeTree(path);
      return { removed: true };
    } finally {
      closeSync(open);
    }
  },
  room: async () => {
    for (const name of readdirSync(ROOT)) if (PART.test(name)) await removeTree(`${ROOT}/${name}`);
    await removeTree(`${ROOT}/${TEMPORARY_FOLDER}`);
    mkdirSync(`${ROOT}/${TEMPORARY_FOLDER}`, { mode: 0o700 });
    return ledger.measure();
  },
  measure: () => ledger.measure(),
  disk: () => ledger.disk(),
  trim: ({ sinceMs }) => ledger.trim(sinceMs) ?? {},
  fill: async (layout) => {
    await copyTemplate(layout);
    // Create a folder that no op can delete. An empty volume counts as a lost workspace, so the volume must not become
    // empty when the client deletes every file.
    mkdirSync(`${ROOT}/${TEMPORARY_FOLDER}`, { mode: 0o700, recursive: true });
    return {};
  },
};

let hasSeenFiles = false;

/**
 * Throws if the volume was emptied while its container was stopped. The engine would start the container on the empty
 * volume without an error.
 */
function requireFiles(): void {
  hasSeenFiles ||= readdirSync(ROOT).length > 0;
  if (!hasSeenFiles) throw new Refusal(FILES_GONE, 'the volume is empty');
}

async function answer(head: Buffer, body: Buffer): Promise<void> {
  let said: object = {};
  let content = Buffer.alloc(0);
  try {
    const { op, ...ask } = JSON.parse(head.toString()) as { op: keyof AgentOps };
    if (op !== 'fill') requireFiles();
    const done = await OPS[op](ask as never, body);
    if (Buffer.isBuffer(done)) content = done as typeof content;
    else said = done;
  } catch (error) {
    said = { code: codeOf(error) || 'failed', message: String((error as Error).message).slice(0, 1_000) };
  }
  for (const piece of frame(Buffer.from(JSON.stringify(said)), content)) process.stdout.write(piece);
}

/** Reads stdin in pieces of exactly the size that is passed to `next`. */
async function* pieces(): AsyncGenerator<Buffer, void, number> {
  let held: Buffer[] = [];
  let have = 0;
  let want = yield Buffer.alloc(0);
  for await (const chunk of process.stdin as AsyncIterable<Buffer>) {
    held.push(chunk);
    have += chunk.length;
    while (have >= want) {
      const all = held.length === 1 ? (held[0] as Buffer) : Buffer.concat(held);
      held = [all.subarray(want)];
      have -= want;
      want = yield all.subarray(0, want);
    }
  }
}

const input = pieces();
await input.next();
while (true) {
  const lengths = await input.next(8);
  if (lengths.done) break;
  const head = await input.next(lengths.value.readUInt32BE(0));
  const body = await input.next(lengths.value.readUInt32BE(4));
  if (head.done || body.done) break;
  await answer(head.value, body.value);
}
