/** Reads a container's root file system through the engine, so its image needs no tools. Nothing is unpacked on the host. */
import type { IncomingMessage } from 'node:http';
import { buffer } from 'node:stream/consumers';
import tar from 'tar-stream';
import { type Engine, statusOf } from './engine/engine.js';

/** The timeout for measuring disk use. It is long because the engine walks every file that the container wrote. */
const MEASURE_MS = 120_000;

export interface ContainerFile {
  readonly bytes: number;
  /** Absent if the file is larger than `maxBytes`. */
  readonly content?: Buffer;
}

/**
 * Reads a file from a stopped container, or returns undefined if no regular file is there. The engine resolves links
 * inside the container's root.
 */
export async function readContainerFile(
  engine: Engine,
  name: string,
  { path, maxBytes }: { readonly path: string; readonly maxBytes: number },
  signal: AbortSignal,
): Promise<ContainerFile | undefined> {
  const container = engine.docker.getContainer(name);
  const read = async (abortSignal: AbortSignal): Promise<ContainerFile | undefined> => {
    const open = async (at: string): Promise<IncomingMessage> =>
      (await container.getArchive({ path: at, abortSignal })) as IncomingMessage;
    let archive = await open(path);
    const stat = Buffer.from(String(archive.headers['x-docker-container-path-stat']), 'base64');
    const { linkTarget } = JSON.parse(stat.toString()) as { linkTarget?: string };
    if (linkTarget) {
      archive.destroy();
      archive = await open(linkTarget);
    }
    return firstFile(archive, maxBytes).finally(() => archive.destroy());
  };
  try {
    return await engine.call(read, { signal });
  } catch (error) {
    if (statusOf(error) === 404) return undefined;
    throw error;
  }
}

function firstFile(archive: IncomingMessage, maxBytes: number): Promise<ContainerFile | undefined> {
  return new Promise((resolve, reject) => {
    const entries = archive.on('error', reject).pipe(tar.extract());
    entries.on('error', reject).on('finish', () => resolve(undefined));
    entries.on('entry', ({ type, size: bytes = 0 }, body) => {
      if (type !== 'file') resolve(undefined);
      else if (bytes > maxBytes) resolve({ bytes });
      else buffer(body).then((content) => resolve({ bytes, content }), reject);
    });
  });
}

/** The size of the files that a container has written or changed. */
export async function writtenBytes(engine: Engine, name: string, signal: AbortSignal): Promise<number> {
  const container = engine.docker.getContainer(name);
  const found = await engine.call((abortSignal) => container.inspect({ size: true, abortSignal } as object), {
    signal,
    callMs: MEASURE_MS,
  });
  return (found as { SizeRw?: number }).SizeRw ?? 0;
}
