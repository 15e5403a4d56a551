/** Resolves a digest to the configuration and layers of one platform (OCI image format, and Docker's schema 2). */
import { TaskError } from '@reelhost/sdk';
import { z } from 'zod';
import type { Repository } from './registry.js';

const MAX_DOCUMENT_BYTES = 4 * 1024 ** 2;
const MAX_LAYERS = 256;
const MAX_INDEX_DEPTH = 3;

export const digest = z
  .string()
  .regex(/^(?:sha256:[0-9a-f]{64}|sha512:[0-9a-f]{128})$/, 'expected a sha256 or sha512 digest');
/** A layer's `urls` are left out on purpose: they would lead to hosts that the owner has not allowed. */
const descriptor = z.object({ digest, size: z.int().min(0) });
const platform = z.object({ os: z.string(), architecture: z.string() });
const manifestOrIndex = z.union([
  z.object({ config: descriptor, layers: z.array(descriptor).max(MAX_LAYERS) }),
  z.object({ manifests: z.array(descriptor.extend({ platform: platform.nullish() })) }),
]);
const words = z.array(z.string()).nullish();
/**
 * The only settings of an image that are passed to the container engine. Volumes are left out because the disk limit
 * would not cover them, and labels because they could imitate those of reelhost.
 */
const runConfig = z.object({
  Entrypoint: words,
  Cmd: words,
  Env: words,
  WorkingDir: z.string().nullish(),
  User: z.string().nullish(),
});
const imageConfig = platform.extend({
  config: runConfig.nullish(),
  rootfs: z.object({ type: z.literal('layers'), diff_ids: z.array(digest) }),
});

export type RunConfig = z.infer<typeof runConfig>;

export interface ResolvedImage {
  readonly config: z.infer<typeof imageConfig>;
  readonly layers: readonly z.infer<typeof descriptor>[];
}

/**
 * Resolves a reference to the image for this architecture, following any multi-platform image indexes.
 * @throws TaskError `pull_refused`, `pull_failed`, `unsupported_spec`
 */
export async function resolveImage(
  repository: Repository,
  reference: string,
  architecture: string,
): Promise<ResolvedImage> {
  const own = `linux/${architecture}`;
  const nameOf = (each: z.infer<typeof platform>): string => `${each.os}/${each.architecture}`;
  const foreign = (names: readonly string[]): TaskError =>
    new TaskError('unsupported_spec', `the image is for ${names.join(', ') || 'no platform'}; build it for ${own}`);
  for (let depth = 0, next = reference; depth <= MAX_INDEX_DEPTH; depth += 1) {
    const found = await read(manifestOrIndex, repository.fetch('manifests', next, MAX_DOCUMENT_BYTES));
    if ('layers' in found) {
      const config = await read(imageConfig, repository.fetch('blobs', found.config.digest, MAX_DOCUMENT_BYTES));
      if (nameOf(config) !== own) throw foreign([nameOf(config)]);
      return { config, layers: found.layers };
    }
    const names = found.manifests.map((entry) => (entry.platform ? nameOf(entry.platform) : ''));
    const entry = found.manifests[names.indexOf(own)] ?? found.manifests[names.indexOf('')];
    if (entry === undefined) throw foreign(names);
    next = entry.digest;
  }
  throw new TaskError('pull_failed', `the image has more than ${MAX_INDEX_DEPTH} nested indexes`);
}

async function read<T>(schema: z.ZodType<T>, content: AsyncIterable<Buffer>): Promise<T> {
  const chunks: Buffer[] = [];
  for await (const chunk of content) chunks.push(chunk);
  try {
    return schema.parse(JSON.parse(Buffer.concat(chunks).toString()));
  } catch (cause) {
    throw new TaskError('pull_failed', 'the digest does not name an OCI or Docker image', { cause });
  }
}
