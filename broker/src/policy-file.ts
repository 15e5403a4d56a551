/**
 * Reads the policy file, which has the host's resources and its rules for tasks and executors. The file can give an
 * executor a socket of its own, and this module listens on those sockets too. The broker then recognises an executor by
 * the socket to which it connects, which works with every protocol version.
 */

import { lstatSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { readSettingsFile } from '@reelhost/daemon/fs/settings-file';
import type { Logger } from '@reelhost/daemon/log/daemon-log';
import { Refusal } from '@reelhost/daemon/process/refusal';
import { type ExecutorPolicy, type HostPolicy, ownershipFault, readPolicy } from '@reelhost/protocol';
import type { MaintenanceTask } from './guards/housekeeping.js';
import { socketGuard } from './guards/socket-guard.js';
import type { SocketServer } from './socket/server.js';

/** Reads and validates the policy file. Returns an error message if it is invalid. */
export function readPolicyFile(path: string | undefined, mainSocket: string): HostPolicy | string {
  if (path === undefined) return {};
  try {
    const entry = statSync(path);
    const fault = entry.isFile() ? ownershipFault(path, entry) : `${path} is not a file`;
    if (fault !== null) return fault;
    const policy = readPolicy(JSON.parse(readSettingsFile(path)));
    if (typeof policy === 'string') return `${path}: ${policy}`;
    for (const socket of socketsOf(policy).keys()) {
      // Only the main socket's folder has been checked to be safe from other users.
      if (socket === mainSocket || dirname(socket) !== dirname(mainSocket))
        return `${path}: ${socket} must be in the same folder as ${mainSocket}`;
      if (lstatSync(socket, { throwIfNoEntry: false })?.isSocket() === false)
        return `${path}: ${socket} exists and is not a socket`;
    }
    return policy;
  } catch (error) {
    return `${path}: ${(error as Error).message}`;
  }
}

/** Reads the policy at the broker's start. @throws Refusal */
export function firstPolicy(path: string | undefined, mainSocket: string): HostPolicy {
  const policy = readPolicyFile(path, mainSocket);
  if (typeof policy === 'string') throw new Refusal('invalid_policy', policy);
  return policy;
}

export type Privacy = ExecutorPolicy['private_socket'];

/** Maps the path of each executor's socket to its `private_socket` setting, which can restrict it to the owner. */
function socketsOf({ executors = {} }: HostPolicy): Map<string, Privacy> {
  const sockets = new Map<string, Privacy>();
  for (const { socket, private_socket: privacy } of Object.values(executors)) {
    if (socket !== undefined) sockets.set(socket, privacy);
  }
  return sockets;
}

/** Listens on the executors' own sockets. As a maintenance task, it rebinds those whose files were removed. */
export class ExecutorSockets implements MaintenanceTask {
  readonly everyMs = 5000;
  readonly #open = new Map<
    string,
    { readonly server: SocketServer; readonly guard: MaintenanceTask; readonly privacy: Privacy }
  >();

  constructor(
    private readonly serverAt: (path: string, privacy: Privacy) => SocketServer,
    private readonly isLocked: () => boolean,
    private readonly log: Logger,
  ) {}

  /**
   * Listens on the executor sockets that `policy` names, and closes the other executor sockets. Open connections stay.
   * @throws Refusal
   */
  async follow(policy: HostPolicy): Promise<void> {
    const sockets = socketsOf(policy);
    this.close(sockets);
    const added = [...sockets].filter(([path]) => !this.#open.has(path));
    await Promise.all(
      added.map(([path, privacy]) => {
        const server = this.serverAt(path, privacy);
        this.#open.set(path, { server, guard: socketGuard(server, this.isLocked, this.log), privacy });
        return server.listen();
      }),
    );
  }

  run(): void {
    for (const { guard } of this.#open.values()) guard.run();
  }

  close(except: ReadonlyMap<string, Privacy> = new Map()): void {
    for (const [path, { server, privacy }] of this.#open) {
      if (except.has(path) && except.get(path) === privacy) continue;
      server.close();
      this.#open.delete(path);
    }
  }
}
