/** Implements the file operations of a workspace, by sending requests to the agent in its volume container. */
import { randomBytes } from 'node:crypto';
import { TaskError } from '@reelhost/sdk';
import type { IncomingFile, OutgoingFile, TargetFile } from '@reelhost/session-ops/session/session-files';
import { RESERVED_PREFIX, sessionNames } from '@reelhost/session-ops/session/session-path';
import type { Dialect } from '../core/dialect.js';
import { allowingDash } from '../core/workspace-names.js';
import { AgentRefusal, type Answered } from './agent/link.js';
import { type AgentOps, MAX_BODY_BYTES, TEMPORARY_FOLDER } from './agent/protocol.js';
import type { Command, CommandEnd, Entry, Workspace } from './box.js';

/** The agent's error codes that an op reports as its own. */
const OP_CODES: ReadonlySet<string> = new Set(['invalid_path', 'output_too_large']);

/** The sandbox operations on which a workspace is built. */
export interface WorkspaceBox {
  readonly dialect: Dialect;
  imageHas(markerPath: string): Promise<boolean>;
  /** Sends a request to the agent. */
  ask<K extends keyof AgentOps>(op: K, args: AgentOps[K]['ask'], body?: Buffer): Promise<Answered<K>>;
  run(command: Command): Promise<CommandEnd>;
  /** Counts the processes of the running commands. */
  processes(): Promise<number>;
  destroy(): Promise<void>;
}

/** Builds the workspace object for one op. */
export function workspace(box: WorkspaceBox): Workspace {
  const { ask } = box;
  const at = async <T>(path: unknown, work: (names: string[]) => Promise<T>): Promise<T> => {
    const names = sessionNames(allowingDash(path));
    if (names[0] === TEMPORARY_FOLDER) throw invalid(path, 'this name is reserved for temporary files');
    try {
      return await work(names);
    } catch (error) {
      if (!(error instanceof AgentRefusal)) throw error;
      if (OP_CODES.has(error.code)) throw new TaskError(error.code, `${JSON.stringify(path)}: ${error.message}`);
      if (error.code === 'ENOENT') throw notFound(path);
      if (error.code === 'ENOTDIR') throw invalid(path, 'it is not a folder');
      if (error.code === 'EACCES') throw invalid(path, 'its mode, or that of its folder, forbids this');
      throw error;
    }
  };

  const openSource = async (names: string[], path: unknown): Promise<OutgoingFile> => {
    const { kind, bytes, state } = await at(path, () => ask('look', { names }));
    if (kind !== 'file') throw kind === 'missing' ? notFound(path) : invalid(path, 'it is a folder');
    return {
      bytes,
      async read(memory, offset, length, position) {
        const piece = { names, state, position, length: Math.min(length, MAX_BODY_BYTES) };
        const { body } = await at(path, () => ask('read', piece));
        return { bytesRead: body.copy(memory, offset) };
      },
      isUnchanged: async () => (await ask('look', { names })).state === state,
      close: async () => undefined,
    };
  };

  const newFile = (names: string[], path: unknown): IncomingFile => {
    const part = `${RESERVED_PREFIX}${randomBytes(9).toString('hex')}`;
    let state: 'new' | 'written' | 'finished' = 'new';
    let file = '';
    const write = async (bytes: Buffer, position: number): Promise<{ bytesWritten: number }> => {
      state = 'written';
      const piece = bytes.subarray(0, MAX_BODY_BYTES);
      ({ file } = await ask('write', { part, position }, piece));
      return { bytesWritten: piece.length };
    };
    return {
      writev: (pieces, position) =>
        write(pieces.length === 1 ? (pieces[0] as Buffer) : Buffer.concat(pieces), position),
      async finish() {
        if (state === 'new') await write(Buffer.alloc(0), 0);
        await at(path, () => ask('finish', { part, file, names }));
        state = 'finished';
      },
      async close() {
        if (state === 'written') await ask('drop', { part });
      },
    };
  };

  return {
    dialect: box.dialect,
    imageHas: box.imageHas,
    look: (path) =>
      at(path, async (names) => {
        const { kind, bytes } = await ask('look', { names });
        return { exists: kind !== 'missing', bytes };
      }),
    source: (path) =>
      at(path, async (names) => {
        const first = await openSource(names, path);
        let isFirst = true;
        return {
          open: async () => {
            if (!isFirst) return openSource(names, path);
            isFirst = false;
            return first;
          },
        };
      }),
    target: (path) =>
      at(path, async (names): Promise<TargetFile> => {
        const { kind, bytes } = await ask('prepare', { names });
        if (kind === 'folder') throw invalid(path, 'it is a folder');
        return { bytes, create: async () => newFile(names, path) };
      }),
    async room() {
      const { freeBytes, freeFiles } = await ask('room', {});
      if (freeFiles <= 0) throw new TaskError('disk_full', 'the workspace has too many files and folders');
      // Report no disk limit here, because the agent checks each write against the disk's reserve.
      return { quotaBytes: Math.max(0, freeBytes), diskBytes: async () => Number.POSITIVE_INFINITY };
    },
    clear: () => box.destroy(),
    list: (path, depth) =>
      at(path, async (names) => JSON.parse((await ask('list', { names, depth })).body.toString()) as Entry[]),
    remove: (path) =>
      at(path, async (names) => {
        if (names.length === 0) throw invalid(path, 'it is the workspace itself');
        return (await ask('remove', { names })).removed;
      }),
    async usage() {
      const { usedBytes } = await ask('measure', {});
      return { diskUsedBytes: usedBytes, openProcesses: await box.processes() };
    },
    run: (command) => box.run(command),
  };
}

function notFound(path: unknown): TaskError {
  return new TaskError('not_found', `${JSON.stringify(path)}: it does not exist`);
}

function invalid(path: unknown, problem: string): TaskError {
  return new TaskError('invalid_path', `${JSON.stringify(path)}: ${problem}`);
}
