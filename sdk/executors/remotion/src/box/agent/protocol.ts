/**
 * What the host and the agent in a workspace say to each other. The host asks, the agent answers in the same order.
 *
 * A frame is two lengths (big endian, 32 bits), a JSON head and a body. No request depends on an earlier one, so each
 * may be sent again when the connection or the agent was lost.
 */
import type { ImageLayout } from '../../core/image-layout.js';

/** Names from the root of the workspace to an entry. Never empty, `.` or `..`, and without a slash. */
export type Names = readonly string[];

/** What lies at a path. */
export interface Look {
  readonly kind: 'file' | 'folder' | 'missing';
  /** Size of a file, else 0. */
  readonly bytes: number;
  /** Changes with each write to the file. */
  readonly state: string;
}

/** `TMPDIR` of commands, in the root of the workspace so that it counts towards the quota. It is never listed. */
export const TEMPORARY_FOLDER = '.reelhost-tmp';

/** The error code of every request except `fill`, if the agent has started on an empty volume. */
export const FILES_GONE = 'files_gone';

/** The limits of one workspace. */
export interface Quota {
  readonly workspaceBytes: number;
  readonly workspaceFiles: number;
  /** Free space on the engine's disk that no session may use. */
  readonly reserveBytes: number;
}

/** What is free on the disk of the workspace. Others use it too. */
export interface Disk {
  /** Without the reserve, so it may be negative. */
  readonly diskBytes: number;
  readonly diskFiles: number;
}

/** What a workspace holds. */
export interface Usage extends Disk {
  readonly usedBytes: number;
  /** What is left of the quota. Negative when it is exceeded. */
  readonly freeBytes: number;
  readonly freeFiles: number;
  /** The clock of the file system, UTC milliseconds. The engine may run in a virtual machine. */
  readonly atMs: number;
}

/** All requests with their answers. Bodies are in brackets. */
export interface AgentOps {
  look: { ask: { names: Names }; answer: Look };
  /** [the bytes that were read]. `state` must be that of the file now. */
  read: { ask: { names: Names; state: string; position: number; length: number }; answer: object };
  /** Makes the folders above a file that will be written. */
  prepare: { ask: { names: Names }; answer: Look };
  /** [the bytes to write]. Writes into a file without a name of its own; position 0 begins it. `file` is its number. */
  write: { ask: { part: string; position: number }; answer: { file: string } };
  /** Gives a written file its name. Saying it again is fine. */
  finish: { ask: { part: string; file: string; names: Names }; answer: object };
  /** Removes a written file that got no name. */
  drop: { ask: { part: string }; answer: object };
  /** [JSON: Entry[]] */
  list: { ask: { names: Names; depth: number }; answer: object };
  remove: { ask: { names: Names }; answer: { removed: boolean } };
  /** Removes temporary files and written files that got no name, then measures. */
  room: { ask: object; answer: Usage };
  /** Walks the workspace. */
  measure: { ask: object; answer: Usage };
  /** One system call. */
  disk: { ask: object; answer: Disk };
  /** Cuts the largest files that were changed since then, until the quota and the reserve hold again. */
  trim: { ask: { sinceMs: number }; answer: object };
  /** Copies the template of the image into the workspace. */
  fill: { ask: ImageLayout; answer: object };
}

/** The head of an answer: its fields, or an error of the file system or of the agent. */
export type AgentAnswer = { readonly code: string; readonly message: string } | { readonly code?: undefined };

/** A frame with its lengths. A short one is a single piece, because each piece takes a way of its own. */
export function frame(head: Buffer, body: Buffer): Buffer[] {
  const lengths = Buffer.alloc(8);
  lengths.writeUInt32BE(head.length, 0);
  lengths.writeUInt32BE(body.length, 4);
  return body.length > 32_768 ? [Buffer.concat([lengths, head]), body] : [Buffer.concat([lengths, head, body])];
}

/** Longest head and body of a frame. */
export const MAX_HEAD_BYTES = 64 * 1024;
export const MAX_BODY_BYTES = 8 * 1024 ** 2;
