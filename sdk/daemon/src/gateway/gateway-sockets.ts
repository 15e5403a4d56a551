/**
 * Finds the sockets in a state directory on which gateways accept their owner's commands. Each socket's name contains
 * the pid of its gateway.
 */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { MAX_SOCKET_PATH_BYTES } from '@reelhost/protocol';

const NAME = /^gateway\.(\d+)\.sock$/;

/** A gateway's socket file. It may have been left behind by a gateway that was killed. */
export interface GatewaySocket {
  readonly path: string;
  readonly pid: number;
}

/**
 * Returns the path of a gateway process's socket.
 * @throws Error if the path is too long, because the system would truncate it and create the socket in another folder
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
