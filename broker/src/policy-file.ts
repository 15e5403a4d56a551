/** The policy file, and the sockets that it names. A socket tells which executor connects, whatever that one speaks. */
import { lstatSync, readFileSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import type { Logger } from '@reelhost/daemon';
import { Refusal } from '@reelhost/daemon/refusal';
import { type HostPolicy, ownershipFault, readPolicy } from '@reelhost/protocol';
import type { Chore } from './guards/housekeeping.js';
import { socketGuard } from './guards/socket-guard.js';
import type { SocketServer } from './socket/server.js';

/** Reads and checks the file. Returns a sentence if it is wrong. */
export function readPolicyFile(path: string | undefined, mainSocket: string): HostPolicy | string {
  if (path === undefined) return {};
  try {
    const entry = statSync(path);
    const fault = entry.isFile() ? ownershipFault(path, entry) : `${path} is not a file`;
    if (fault !== null) return fault;
    const policy = readPolicy(JSON.parse(readFileSync(path, 'utf8')));
    if (typeof policy === 'string') return `${path}: ${policy}`;
    for (const socket of socketsOf(policy)) {
      // Only that folder has been checked against other users.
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

/** The policy of a start. @throws Refusal */
export function firstPolicy(path: string | undefined, mainSocket: string): HostPolicy {
  const policy = readPolicyFile(path, mainSocket);
  if (typeof policy === 'string') throw new Refusal('invalid_policy', policy);
  return policy;
}

function socketsOf({ executors = {} }: HostPolicy): string[] {
  return Object.values(executors).flatMap(({ socket }) => socket ?? []);
}

/** As a chore it binds the sockets again whose files were removed. */
export class ExecutorSockets implements Chore {
  readonly everyMs = 5000;
  readonly #open = new Map<string, { readonly server: SocketServer; readonly guard: Chore }>();

  constructor(
    private readonly serverAt: (path: string) => SocketServer,
    private readonly isLocked: () => boolean,
    private readonly log: Logger,
  ) {}

  /** Listens at exactly the sockets of a policy. Open connections stay. @throws Refusal */
  async follow(policy: HostPolicy): Promise<void> {
    const paths = socketsOf(policy);
    this.close(paths);
    const added = paths.filter((path) => !this.#open.has(path));
    await Promise.all(
      added.map((path) => {
        const server = this.serverAt(path);
        this.#open.set(path, { server, guard: socketGuard(server, this.isLocked, this.log) });
        return server.listen();
      }),
    );
  }

  run(): void {
    for (const { guard } of this.#open.values()) guard.run();
  }

  close(except: readonly string[] = []): void {
    for (const [path, { server }] of this.#open) {
      if (except.includes(path)) continue;
      server.close();
      this.#open.delete(path);
    }
  }
}
