/** Where the gateways of a state folder listen for their owner's commands. Each has a socket named after its process. */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { MAX_SOCKET_PATH_BYTES } from '@reelhost/protocol';

const NAME = /^gateway\.(\d+)\.sock$/;

/** One socket. Its gateway may have been killed. */
export interface GatewaySocket {
  readonly path: string;
  readonly pid: number;
}

/**
 * The path for a process.
 * @throws Error when it is too long. The system would cut it, and make the socket in another folder.
 */
export function gatewaySocketOf(stateDir: string, pid: number): string {
  const path = join(stateDir, `gateway.${pid}.sock`);
  if (Buffer.byteLength(path) <= MAX_SOCKET_PATH_BYTES) return path;
  throw new Error(`no socket fits into ${stateDir}: commands for the gateway need a shorter --state-dir`);
}

/** All sockets in the folder, the newest first. */
export function gatewaySocketsIn(stateDir: string): GatewaySocket[] {
  const madeAt = ({ path }: GatewaySocket): number => statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0;
  return readdirSync(stateDir)
    .map((name) => ({ path: join(stateDir, name), pid: Number(NAME.exec(name)?.[1] ?? 0) }))
    .filter(({ pid }) => pid > 0)
    .sort((a, b) => madeAt(b) - madeAt(a));
}
