/** Finds the container engine of this computer. */
import { homedir } from 'node:os';
import { join } from 'node:path';
import { type EngineAnswers, type EngineIdentity, identifyEngine } from '../core/engine-identity.js';
import { Engine } from './engine.js';

const CALL_MS = 10_000;

/** The types of dockerode do not know that these calls take options. */
interface Asked {
  version(options: object): Promise<EngineAnswers['version']>;
  info(options: object): Promise<EngineAnswers['info'] & { readonly NCPU?: number; readonly MemTotal?: number }>;
}

/** An engine that answers and is new enough. */
export interface FoundEngine extends EngineIdentity {
  readonly engine: Engine;
  readonly cores: number;
  readonly memoryBytes: number;
}

/**
 * The sockets where an engine may listen. Rootless ones come first: who breaks out of a container there is only an
 * ordinary user.
 */
export function engineSockets(
  named: string | undefined,
  variables: Readonly<Record<string, string | undefined>> = process.env,
): string[] {
  const given = named ?? variables['DOCKER_HOST'] ?? '';
  if (given !== '') return [given.replace(/^unix:\/\//, '')];
  const own = variables['XDG_RUNTIME_DIR'] ?? `/run/user/${process.getuid?.() ?? 0}`;
  const home = homedir();
  return [
    join(own, 'docker.sock'),
    join(own, 'podman/podman.sock'),
    join(home, '.docker/run/docker.sock'),
    join(home, '.local/share/containers/podman/machine/podman.sock'),
    '/var/run/docker.sock',
    '/run/podman/podman.sock',
  ];
}

/** @returns the first usable engine, or a sentence that says why there is none */
export async function findEngine(sockets: readonly string[], signal: AbortSignal): Promise<FoundEngine | string> {
  let problem: string | undefined;
  for (const socket of sockets) {
    const found = await look(socket, signal);
    if (typeof found === 'object') return found;
    // An engine that was found and refused explains more than a socket that is not there.
    if (found !== undefined) problem ??= found;
  }
  const where = sockets.length === 1 ? ` at ${sockets[0]}` : '';
  return problem ?? `there is no container engine${where}; install Docker Engine 24 or Podman 4.6, or newer`;
}

async function look(socket: string, signal: AbortSignal): Promise<FoundEngine | string | undefined> {
  if (!socket.startsWith('/')) return `only engines behind a Unix socket are used, not ${socket}`;
  try {
    const engine = new Engine(socket);
    const docker = engine.docker as unknown as Asked;
    const limits = { signal, callMs: CALL_MS };
    const version = await engine.once((abortSignal) => docker.version({ abortSignal }), limits);
    const info = await engine.once((abortSignal) => docker.info({ abortSignal }), limits);
    const identity = identifyEngine({ version, info, platform: process.platform });
    if (typeof identity === 'string') return identity;
    return { ...identity, engine, cores: Number(info.NCPU) || 1, memoryBytes: Number(info.MemTotal) || 0 };
  } catch (error) {
    if (signal.aborted) throw error;
    const message = String((error as Error).message);
    if (/EACCES/.test(message)) return `this user may not use the container engine at ${socket}`;
    return /ENOENT|ECONNREFUSED/.test(message)
      ? undefined
      : `the container engine at ${socket} does not answer: ${message}`;
  }
}
