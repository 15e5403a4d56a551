/**
 * Provides workspaces in local folders, for fast tests of the ops. Commands run without a sandbox, so tests must use
 * harmless programs of their own.
 */
import { spawn } from 'node:child_process';
import { mkdir, mkdtemp, rm, stat, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { removeTree, walkTree } from '@reelhost/daemon/fs/folder-tree';
import { parseStoreEntry } from '@reelhost/daemon/net/store-rule';
import { Workspace as Folder, TaskError } from '@reelhost/sdk';
import { folderFiles } from '@reelhost/session-ops/session/folder-files';
import { type OpContext, runSessionOp } from '@reelhost/session-ops/session-task';
import { createTransport } from '@reelhost/session-ops/transfer/transport';
import type { Command, CommandEnd, Entry, Workspace } from './box/box.js';
import { OPS } from './compose.js';
import type { WorkspaceServices } from './ops/services.js';

/** One session with its workspace, and an object store. */
export interface Kit {
  readonly dir: string;
  readonly reports: { stage: string; percent?: number; detail?: string }[];
  /** The argv of each command that ran. */
  readonly commands: (readonly string[])[];
  /** The store's objects by name. A PUT adds one. */
  readonly objects: Map<string, Buffer>;
  /** Requests as `GET name`. */
  readonly requests: string[];
  url(name: string): string;
  op(name: string, args?: object, signal?: AbortSignal): Promise<Record<string, unknown>>;
  /** Runs an op that should fail, and returns its error code. If the op succeeds, it returns `succeeded: RESULT`. */
  refusal(name: string, args?: object, signal?: AbortSignal): Promise<string>;
  /** Installs the Node script `source` as the workspace's `remotion` command. */
  remotion(source: string): Promise<void>;
  close(): Promise<void>;
}

/** Opens a kit. `stallSec` is the stall limit of renders. Without a `given` workspace, it makes one in a folder. */
export async function openKit(stallSec = 60, given?: Workspace): Promise<Kit> {
  const dir = await mkdtemp(join(tmpdir(), 'reelhost-workspace-'));
  const commands: (readonly string[])[] = [];
  const reports: Kit['reports'] = [];
  const objects = new Map<string, Buffer>();
  const requests: string[] = [];
  const store = createServer(async (request, response) => {
    const name = (request.url ?? '').slice(1);
    requests.push(`${request.method} ${name}`);
    if (request.method === 'PUT') objects.set(name, Buffer.concat(await request.toArray()));
    const body = objects.get(name);
    response.writeHead(body === undefined ? 404 : 200).end(request.method === 'GET' ? body : undefined);
  });
  await new Promise<void>((resolve) => store.listen(0, '127.0.0.1', resolve));
  const transport = createTransport({ variables: {}, allowStores: [parseStoreEntry('http://127.0.0.1:*')] });
  const workspace = given ?? folderWorkspace(dir, commands);
  const services = {
    transport,
    maxOutputBytes: 1 << 30,
    sessionQuotaBytes: 1 << 30,
    sessionMaxFiles: 10_000,
    openFiles: async () => workspace,
    stallSec,
  } as unknown as WorkspaceServices;
  const op: Kit['op'] = (name, args = {}, signal = new AbortController().signal) => {
    const context: OpContext = { signal, timeoutMs: 60_000, progress: (report) => void reports.push(report) };
    return runSessionOp(OPS, { op: name, args, session: { id: 'one', dir } } as never, context, services);
  };
  return {
    dir,
    reports,
    commands,
    objects,
    requests,
    url: (name) => `http://127.0.0.1:${(store.address() as AddressInfo).port}/${name}`,
    op,
    async refusal(name, args, signal) {
      try {
        return `succeeded: ${JSON.stringify(await op(name, args, signal)).slice(0, 300)}`;
      } catch (error) {
        if (error instanceof TaskError) return error.code;
        throw error;
      }
    },
    async remotion(source) {
      const folder = join(dir, 'node_modules/.bin');
      await mkdir(folder, { recursive: true });
      await writeFile(join(folder, 'remotion'), `#!/usr/bin/env node\n${source}`, { mode: 0o755 });
    },
    async close() {
      transport.close();
      store.closeAllConnections();
      store.close();
      await rm(dir, { recursive: true, force: true });
    },
  };
}

function folderWorkspace(dir: string, commands: (readonly string[])[]): Workspace {
  const bounds = { sessionQuotaBytes: 1 << 30, sessionMaxFiles: 10_000, hostReserveBytes: 0 };
  const folder = new Folder(dir);
  const files = folderFiles(dir, bounds);
  const mustExist = async (path: unknown): Promise<void> => {
    if (!(await files.look(path)).exists) throw new TaskError('not_found', 'it does not exist');
  };
  return {
    ...files,
    dialect: 'plain',
    imageHas: async () => false,
    source: (path) => mustExist(path).then(() => files.source(path)),
    async list(path, depth) {
      await mustExist(path);
      const { absolute, relative, kind } = await folder.resolve(path);
      if (kind !== 'folder') throw new TaskError('invalid_path', 'it is no folder');
      const entries: Entry[] = [];
      await walkTree(absolute, { entries: 10_000, depth }, ({ path: below, stats }) => {
        if (below.split('/').length > depth) return;
        const kindOf = stats.isFile()
          ? 'file'
          : stats.isDirectory()
            ? 'folder'
            : stats.isSymbolicLink()
              ? 'link'
              : 'other';
        const name = relative === '.' ? below : `${relative}/${below}`;
        entries.push({ path: name, kind: kindOf, bytes: stats.isFile() ? stats.size : 0 });
      });
      return entries;
    },
    async remove(path) {
      const { absolute, kind } = await folder.resolve(path);
      if (kind !== 'missing') await removeTree(absolute);
      return kind !== 'missing';
    },
    usage: async () => ({ diskUsedBytes: (await stat(dir)).size, openProcesses: 0 }),
    run(command) {
      commands.push(command.argv);
      return runHere(dir, command);
    },
  };
}

function runHere(cwd: string, { argv, signal, onStdout, onStderr }: Command): Promise<CommandEnd> {
  const startedAt = performance.now();
  const [program = '', ...args] = argv;
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, { cwd, stdio: ['ignore', 'pipe', 'pipe'], signal, killSignal: 'SIGKILL' });
    child.stdout.on('data', onStdout);
    child.stderr.on('data', onStderr);
    child.on('error', (error) => reject(signal.aborted ? (signal.reason as Error) : error));
    child.on('close', (code) =>
      resolve({ exitCode: code ?? 137, durationMs: Math.round(performance.now() - startedAt), isOutputComplete: true }),
    );
  });
}
