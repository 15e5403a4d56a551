/**
 * Streams an image from its registry into the container engine, in the format of `docker save`. The archive's manifest
 * comes last, so nothing is loaded unless every digest was right.
 *
 * The engine's own pull is not used, because an engine in a VM cannot reach this host's loopback address, and any
 * engine would follow redirects to hosts that the owner has not allowed. Root would also have to configure it for plain
 * HTTP or a private CA.
 */
import { PassThrough, type Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import type { Engine } from '@reelhost/containers/engine';
import { TaskError } from '@reelhost/sdk';
import tar from 'tar-stream';
import type { ResolvedImage } from './manifest.js';
import type { Repository } from './registry.js';

type Progress = {
  readonly error?: string;
  readonly errorDetail?: { readonly message?: string };
  readonly stream?: string;
};

export interface Load {
  readonly image: ResolvedImage;
  readonly repository: Repository;
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  onBytes(count: number): void;
}

/** Reports that the container engine, rather than the download, failed to load an image. */
export class LoadFailed extends TaskError {}

/**
 * Streams an image into the engine. After a failure the caller must abort `signal`, to close the connections.
 * @throws TaskError `pull_refused`, `pull_failed`, `not_allowed`
 */
export async function loadImage(engine: Engine, load: Load, signal: AbortSignal): Promise<void> {
  const archive = tar.pack();
  try {
    await new Promise((resolve, reject) => {
      const body = archive.on('error', reject).pipe(new PassThrough());
      Promise.all([pack(archive, load), send(engine, body, signal)]).then(resolve, reject);
    });
  } catch (cause) {
    if (cause instanceof TaskError) throw cause;
    throw new LoadFailed('pull_failed', `the container engine could not load the image: ${(cause as Error).message}`, {
      cause,
    });
  }
}

/** Tries once to remove an image, and ignores errors. It takes no signal, so it also works after an abort. */
export async function removeImage(engine: Engine, name: string): Promise<void> {
  await engine.once((abortSignal) => engine.docker.getImage(name).remove({ abortSignal })).catch(() => undefined);
}

async function pack(archive: tar.Pack, { image, repository, name, labels, onBytes }: Load): Promise<void> {
  const fileOf = ({ digest }: { digest: string }): string => `${digest.replace(':', '-')}.tar`;
  for (const [file, { digest, size }] of new Map(image.layers.map((layer) => [fileOf(layer), layer]))) {
    await new Promise<void>((resolve, reject) => {
      const entry = archive.entry({ name: file, size }, (error) => (error ? reject(error) : resolve()));
      const copy = async (): Promise<void> => {
        for await (const chunk of repository.fetch('blobs', digest, size)) {
          await new Promise((written) => entry.write(chunk, written));
          onBytes(chunk.length);
        }
        entry.end();
      };
      copy().catch(reject);
    });
  }
  const config = {
    ...image.config,
    created: new Date().toISOString(),
    config: { ...image.config.config, Labels: labels },
  };
  archive.entry({ name: 'config.json' }, JSON.stringify(config));
  const manifest = [{ Config: 'config.json', RepoTags: [name], Layers: image.layers.map(fileOf) }];
  archive.entry({ name: 'manifest.json' }, JSON.stringify(manifest));
  archive.finalize();
}

async function send(engine: Engine, body: Readable, abortSignal: AbortSignal): Promise<void> {
  const answer = await text(await engine.docker.loadImage(body, { quiet: true, abortSignal }));
  // The engine reports a failed load in the body of a 200 response.
  for (const line of answer.split('\n').filter((each) => each.startsWith('{'))) {
    const { error, errorDetail, stream } = JSON.parse(line) as Progress;
    if (error ?? errorDetail) throw new Error(errorDetail?.message ?? error);
    // Newer versions of Docker's containerd store report this failure only as progress text.
    if (stream?.startsWith('Error unpacking image')) throw new Error(stream.trim());
  }
}
