/**
 * Builds the runtime image and tries it before any executor uses it.
 *
 * It imports the base image if a folder is given, builds the image from the files in runtime-image/, runs the probe
 * with the new image, and renders one frame. Only then does the image get its name, so a failed build leaves the old
 * image in use.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { PassThrough, type Readable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import type { FoundEngine } from '@reelhost/containers/find';
import { createLog } from '@reelhost/daemon/log/daemon-log';
import { ExecutorUnusable } from '@reelhost/session-ops/executor-unusable';
import type { BoxOptions, Containment } from '../box/box.js';
import { openBoxes } from '../box/boxes.js';

/** The folder with the image's build files, beside `dist/` and `src/`. */
const RECIPE = fileURLToPath(new URL('../../runtime-image', import.meta.url));
/** The command that renders one frame of the template. */
const STILL = ['node_modules/.bin/remotion', 'still', 'Main', 'out/still.png'];
const STILL_SEC = 300;

/** What to build. */
export interface BuildOrder {
  /** Name of the image. */
  readonly image: string;
  /** A folder with a root file system. It takes the place of a base image from a registry. */
  readonly folder: string | undefined;
  /** The base image. Default: the one named in runtime-image/. */
  readonly base: string | undefined;
  /** The version of Remotion. Default: the one named in runtime-image/. */
  readonly remotion: string | undefined;
  /** Prints a line of progress. */
  say(line: string): void;
}

/**
 * Splits an image's name into repository and tag, without mistaking a registry's port for the tag. The result's `base`
 * is the repository under which a base image is stored if it is imported from a folder.
 */
export function readImageName(name: string): { readonly repo: string; readonly tag: string; readonly base: string } {
  const [, repo = name, tag = 'latest'] = /^(.+):([^:/]+)$/.exec(name) ?? [];
  return { repo, tag, base: `${repo}-base` };
}

/** @returns the digest of the image @throws ExecutorUnusable with a sentence that says what failed */
export async function buildRuntime(found: FoundEngine, order: BuildOrder, box: BoxSettings): Promise<string> {
  const { docker } = found.engine;
  let { base } = order;
  const name = readImageName(order.image);
  if (order.folder !== undefined) {
    order.say(`importing ${order.folder}`);
    base = `${name.base}:latest`;
    const target = { repo: name.base, tag: 'latest' };
    await withFolder(order.folder, (tar) => docker.importImage(tar as never, target), order.say);
  }
  const candidate = `${name.repo}:candidate`;
  const buildargs = {
    ...(order.remotion !== undefined && { REMOTION_VERSION: order.remotion }),
    ...(base !== undefined && { BASE_IMAGE: base }),
  };
  await withFolder(RECIPE, (tar) => docker.buildImage(tar, { t: candidate, buildargs, forcerm: true }), order.say);
  try {
    order.say('trying it: the probe, and one frame');
    await tryImage(candidate, box);
    const idOf = async (image: string): Promise<string | undefined> =>
      (
        await docker
          .getImage(image)
          .inspect()
          .catch(() => undefined)
      )?.Id;
    const [old, made] = [await idOf(order.image), await idOf(candidate)];
    await docker.getImage(candidate).tag({ repo: name.repo, tag: name.tag });
    // Remove the previous image, and ignore a failure, because the engine refuses while sessions still use that image.
    if (old !== undefined && old !== made)
      await docker
        .getImage(old)
        .remove()
        .catch(() => undefined);
    return String(made);
  } finally {
    await docker.getImage(candidate).remove();
  }
}

/** The settings of the container sandbox in which the image is tested. */
export type BoxSettings = Omit<BoxOptions, 'image' | 'log' | 'onContainment'>;

async function tryImage(image: string, settings: BoxSettings): Promise<void> {
  let found: Containment | undefined;
  const boxes = await openBoxes({
    ...settings,
    image,
    log: createLog('runtime', 'warn'),
    onContainment: (containment) => {
      found = containment;
    },
  });
  const dir = await mkdtemp(join(tmpdir(), 'reelhost-runtime-'));
  try {
    if (found?.container === 'none') throw new ExecutorUnusable(found.containerReason);
    const { signal } = new AbortController();
    const workspace = await boxes.open({ id: 'runtime-build', dir }, signal);
    const output: Buffer[] = [];
    const onOutput = (chunk: Buffer): void => void output.push(chunk);
    const command = { argv: STILL, timeoutSec: STILL_SEC, signal, onStdout: onOutput, onStderr: onOutput };
    const { exitCode } = await workspace.run(command).finally(() => workspace.clear());
    if (exitCode !== 0)
      throw new ExecutorUnusable(`the image renders no frame: ${Buffer.concat(output).toString('utf8').slice(-2_000)}`);
  } finally {
    await boxes.close();
    await rm(dir, { recursive: true });
  }
}

/** Sends a folder to the engine as a tar archive, and reads the engine's response to its end. */
async function withFolder(
  folder: string,
  send: (tar: NodeJS.ReadableStream) => Promise<NodeJS.ReadableStream>,
  say: (line: string) => void,
): Promise<void> {
  const { execa } = await import('execa');
  const tar = execa('tar', ['-C', folder, '--numeric-owner', '--no-xattrs', '-c', '.'], {
    // Stop Apple's tar from packing `._` files. `--no-xattrs` omits its extended attributes, which Docker refuses.
    env: { COPYFILE_DISABLE: '1' },
    stdio: ['ignore', 'pipe', 'inherit'],
    buffer: false,
    cleanup: false,
    reject: false,
  });
  // Pipe tar's output immediately, because execa discards output that has no reader.
  const answers = (await send(tar.stdout.pipe(new PassThrough()))) as Readable;
  for await (const line of createInterface({ input: answers })) {
    const { stream, error } = JSON.parse(line) as { stream?: string; error?: string };
    if (error !== undefined) throw new ExecutorUnusable(`the image cannot be built: ${error}`);
    for (const text of (stream ?? '').split('\n')) if (text.trim() !== '') say(text);
  }
  if ((await tar).failed) throw new ExecutorUnusable(`tar failed with ${folder}`);
}
