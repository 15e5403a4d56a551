/** Finds the container engine of this computer. */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { homedir, hostname } from 'node:os';
import { join } from 'node:path';
import type { EngineSupport } from '../core/enforcement.js';
import { type EngineAnswers, type EngineIdentity, identifyEngine } from '../core/engine-identity.js';
import { Engine } from './engine.js';

const CALL_MS = 10_000;
/** The socket of rootful Podman. Only root may enter its folder, so others get EACCES even if it does not exist. */
const ROOTFUL_PODMAN = '/run/podman/podman.sock';
const ENABLE_PODMAN = "Podman needs this user's own socket; enable it: systemctl --user enable --now podman.socket";

/** Declares two dockerode calls again, because dockerode's types omit their options. */
interface Asked {
  version(options: object): Promise<EngineAnswers['version'] & { readonly Arch?: string }>;
  info(options: object): Promise<EngineAnswers['info'] & EngineSupport & EngineHost>;
}

/** What `GET /info` says about the engine's machine. */
interface EngineHost {
  readonly NCPU?: number;
  readonly MemTotal?: number;
  /** The host name. */
  readonly Name?: string;
  readonly DockerRootDir?: string;
}

/** An engine that answers and is new enough. */
export interface FoundEngine extends EngineIdentity {
  readonly engine: Engine;
  readonly cores: number;
  readonly memoryBytes: number;
  /** The architecture as images name it, such as `amd64`. */
  readonly architecture: string;
  readonly support: EngineSupport;
  /**
   * The engine's data folder. Undefined if the engine runs on another machine, as in a VM or behind a forwarded socket.
   */
  readonly localRootDir?: string | undefined;
}

/**
 * Lists the sockets where an engine may listen. Rootless engines come first, because a program that escapes their
 * containers is only an ordinary user. Docker's current context, which Colima and others set, comes last unless
 * DOCKER_CONTEXT names it.
 */
export function engineSockets(
  named: string | undefined,
  variables: Readonly<Record<string, string | undefined>> = process.env,
): string[] {
  const given = named ?? variables['DOCKER_HOST'] ?? '';
  if (given !== '') return [given.replace(/^unix:\/\//, '')];
  const own = variables['XDG_RUNTIME_DIR'] ?? `/run/user/${process.getuid?.() ?? 0}`;
  const home = homedir();
  const context = contextSockets(variables['DOCKER_CONFIG'] || join(home, '.docker'), variables['DOCKER_CONTEXT']);
  if (variables['DOCKER_CONTEXT'] && context.length > 0) return context;
  return [
    join(own, 'docker.sock'),
    join(own, 'podman/podman.sock'),
    join(home, '.docker/run/docker.sock'),
    join(home, '.local/share/containers/podman/machine/podman.sock'),
    '/var/run/docker.sock',
    ROOTFUL_PODMAN,
    ...context,
  ];
}

function contextSockets(folder: string, named: string | undefined): string[] {
  const read = <T>(...path: string[]): T => JSON.parse(readFileSync(join(folder, ...path), 'utf8')) as T;
  try {
    const name = named || read<{ currentContext: string }>('config.json').currentContext;
    const id = createHash('sha256').update(name).digest('hex');
    const { Endpoints } = read<{ Endpoints: { docker: { Host: string } } }>('contexts/meta', id, 'meta.json');
    return [Endpoints.docker.Host.replace(/^unix:\/\//, '')];
  } catch {
    return []; // The default context has no files.
  }
}

/** @returns the first usable engine, or a sentence that says why there is none */
export async function findEngine(sockets: readonly string[], signal: AbortSignal): Promise<FoundEngine | string> {
  let problem: string | undefined;
  for (const socket of sockets) {
    const found = await checkSocket(socket, signal);
    if (typeof found === 'object') return found;
    // Remember why the first engine that exists is unusable, because that explains more than a missing socket does.
    if (found !== undefined) problem ??= found;
  }
  const where = sockets.length === 1 ? ` at ${sockets[0]}` : '';
  return problem ?? `there is no container engine${where}; install Docker Engine 24 or Podman 4.6, or newer`;
}

async function checkSocket(socket: string, signal: AbortSignal): Promise<FoundEngine | string | undefined> {
  if (!socket.startsWith('/')) return `only engines behind a Unix socket are used, not ${socket}`;
  try {
    const engine = new Engine(socket);
    const docker = engine.docker as unknown as Asked;
    const limits = { signal, callMs: CALL_MS };
    const version = await engine.once((abortSignal) => docker.version({ abortSignal }), limits);
    const info = await engine.once((abortSignal) => docker.info({ abortSignal }), limits);
    const identity = identifyEngine({ version, info, platform: process.platform });
    if (typeof identity === 'string') return identity;
    return {
      ...identity,
      engine,
      cores: Number(info.NCPU) || 1,
      memoryBytes: Number(info.MemTotal) || 0,
      architecture: String(version.Arch),
      support: info,
      localRootDir: identity.containerMode !== 'vm' && info.Name === hostname() ? info.DockerRootDir : undefined,
    };
  } catch (error) {
    if (signal.aborted) throw error;
    const message = String((error as Error).message);
    if (/EACCES/.test(message))
      return socket === ROOTFUL_PODMAN ? ENABLE_PODMAN : `this user may not use the container engine at ${socket}`;
    return /ENOENT|ECONNREFUSED/.test(message)
      ? undefined
      : `the container engine at ${socket} does not answer: ${message}`;
  }
}
