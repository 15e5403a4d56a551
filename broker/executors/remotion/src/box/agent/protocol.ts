/**
 * Defines the messages between the host and a workspace's agent. The agent answers requests in the order received.
 *
 * A frame has two lengths (big endian, 32 bits), a JSON head and a body. No request depends on the state of a
 * connection, so each may be sent again after the connection or the agent was lost.
 */
import type { ImageLayout } from '../../core/image-layout.js';

/**
 * The components of a path, from the workspace's root to an entry. No component is empty, `.` or `..`, or has a slash.
 */
export type Names = readonly string[];

/** The result of inspecting a path. */
export interface Look {
  readonly kind: 'file' | 'folder' | 'missing';
  /** Size of a file, else 0. */
  readonly bytes: number;
  /** A fingerprint that changes with each write to the file. */
  readonly state: string;
}

/** `TMPDIR` of commands, in the root of the workspace so that it counts towards the quota. It is never listed. */
export const TEMPORARY_FOLDER = '.reelhost-tmp';

/**
 * The error code that means that the workspace's volume is empty, so its files are lost. `fill` never fails with it,
 * because that request populates a new volume.
 */
export const FILES_GONE = 'files_gone';

/** The limits of one workspace. */
export interface Quota {
  readonly workspaceBytes: number;
  readonly workspaceFiles: number;
  /** Free space on the engine's disk that no session may use. */
  readonly reserveBytes: number;
}

/** The free bytes and inodes on the workspace's disk, which other programs use too. */
export interface Disk {
  /** The free bytes minus the reserve, so it may be negative. */
  readonly diskBytes: number;
  readonly diskFiles: number;
}

/** What a workspace holds. */
export interface Usage extends Disk {
  readonly usedBytes: number;
  /** What is left of the quota. Negative when it is exceeded. */
  readonly freeBytes: number;
  readonly freeFiles: number;
  /**
   * The time of the measurement in UTC milliseconds. It comes from the agent's clock, which may differ from the host's
   * if the engine runs in a virtual machine.
   */
  readonly atMs: number;
}

/** The agent's requests and their responses. */
export interface AgentOps {
  look: { ask: { names: Names }; answer: Look };
  /** Returns file content in the response's body. Fails unless `state` is still the file's current one. */
  read: { ask: { names: Names; state: string; position: number; length: number }; answer: object };
  /** Makes the folders above a file that will be written. */
  prepare: { ask: { names: Names }; answer: Look };
  /**
   * Writes the request's body to the temporary file `part`. A write at position 0 creates that file. The response's
   * `file` is its inode number.
   */
  write: { ask: { part: string; position: number }; answer: { file: string } };
  /** Renames a temporary file to its final name. Repeating the request is safe. */
  finish: { ask: { part: string; file: string; names: Names }; answer: object };
  /** Removes a temporary file that will not be finished. */
  drop: { ask: { part: string }; answer: object };
  /** Lists a folder. The response's body is an `Entry[]` as JSON. */
  list: { ask: { names: Names; depth: number }; answer: object };
  remove: { ask: { names: Names }; answer: { removed: boolean } };
  /** Removes unfinished files and the temporary files of commands, and then measures the workspace. */
  room: { ask: object; answer: Usage };
  /** Measures the workspace by walking all its entries. */
  measure: { ask: object; answer: Usage };
  /** Reads the disk's free space, which takes only one system call. */
  disk: { ask: object; answer: Disk };
  /** Truncates the largest files changed since `sinceMs`, to free what exceeds the quota or uses the disk's reserve. */
  trim: { ask: { sinceMs: number }; answer: object };
  /** Copies the template of the image into the workspace. */
  fill: { ask: ImageLayout; answer: object };
}

/** The head of an answer: its fields, or an error of the file system or of the agent. */
export type AgentAnswer = { readonly code: string; readonly message: string } | { readonly code?: undefined };

/**
 * Encodes a frame as buffers to write. A short frame becomes one buffer, because the container engine forwards each
 * write separately.
 */
export function frame(head: Buffer, body: Buffer): Buffer[] {
  const lengths = Buffer.alloc(8);
  lengths.writeUInt32BE(head.length, 0);
  lengths.writeUInt32BE(body.length, 4);
  return body.length > 32_768 ? [Buffer.concat([lengths, head]), body] : [Buffer.concat([lengths, head, body])];
}

/** Longest head and body of a frame. */
export const MAX_HEAD_BYTES = 64 * 1024;
export const MAX_BODY_BYTES = 8 * 1024 ** 2;
