/** Implements `reelhost runtime build|show|remove`, which manage the image in which workspace sessions run. */
import { createInterface } from 'node:readline/promises';
import { refused, statusOf } from '@reelhost/containers/engine';
import { engineSockets, type FoundEngine, findEngine } from '@reelhost/containers/find';
import { isFromEarlierBoot, isInUse, isUseless, LABEL } from '@reelhost/containers/labels';
import { ExitCode } from '@reelhost/daemon/process/exit-codes';
import { usageOutput } from '@reelhost/daemon/process/usage-text';
import { TaskError } from '@reelhost/sdk';
import { ExecutorUnusable } from '@reelhost/session-ops/executor-unusable';
import { readOptions, SESSION_OPTIONS } from '@reelhost/session-ops/options';
import { Argument, Command, CommanderError } from 'commander';
import { boxOptions } from '../compose.js';
import { announcedDigest } from '../core/image-digest.js';
import { OPTIONS } from '../options.js';
import { buildRuntime, readImageName } from './build.js';

const ACTIONS = `
  reelhost runtime build     build the image for Remotion sessions
  reelhost runtime show      print the image's digest, size and date
  reelhost runtime remove    remove the image and the leftovers of sessions`;

/** https://www.remotion.dev/license */
const LICENSE = `The image will hold Remotion, which is not part of reelhost and has a license of its own:
free for individuals and companies of up to three people, others need a company license.
Read it: https://www.remotion.dev/license
It will also hold Debian's Chromium. All in all it takes about 1.5 GB of disk space.
`;

const UNPINNED =
  'another host may announce another digest for this image; in a fleet, pull it by digest and use --image NAME@DIGEST\n';

/** Runs the command. @returns the exit code */
export async function runRuntime(argv: string[]): Promise<number> {
  const actions = { build, show, remove };
  const command = new Command('reelhost runtime')
    .addArgument(new Argument('<action>').choices(Object.keys(actions)))
    .option('--engine <socket>', OPTIONS.engine.help)
    .option('--image <name>', `the name of the image (default: REELHOST_IMAGE, then ${OPTIONS.image.initial})`)
    .option('--base <image>', 'build on another base image than Debian with Node')
    .option('--from-folder <folder>', 'build on a root file system in a folder, without an image registry')
    .option('--remotion <version>', 'the version of Remotion (default: the one this release was tested with)')
    .option('--yes', "accept Remotion's license without being asked")
    .addHelpText('after', ACTIONS)
    .configureOutput(usageOutput('runtime'))
    .exitOverride();
  try {
    command.parse(argv, { from: 'user' });
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    return error.exitCode === 0 ? ExitCode.done : ExitCode.usage;
  }
  const values = command.opts<Values>();
  const work = actions[command.args[0] as keyof typeof actions];
  const settings = ['engine', 'image'] as const;
  const passed = settings.flatMap((name) => (values[name] === undefined ? [] : [`--${name}`, values[name]]));
  const own = readOptions({ ...SESSION_OPTIONS, ...OPTIONS }, passed);
  if (typeof own === 'string') return ExitCode.usage;
  try {
    const box = boxOptions(own);
    const found = await findEngine(engineSockets(box.engine), AbortSignal.timeout(60_000));
    if (typeof found === 'string') throw new ExecutorUnusable(found);
    return await work(found, values, box);
  } catch (caught) {
    const error = refused(caught);
    if (!(error instanceof ExecutorUnusable || error instanceof TaskError)) throw error;
    process.stderr.write(`reelhost runtime: ${error.message}\n`);
    return ExitCode.badConfig;
  }
}

type Values = { readonly [name in 'engine' | 'image' | 'base' | 'fromFolder' | 'remotion']?: string } & {
  readonly yes?: boolean;
};
type Settings = ReturnType<typeof boxOptions>;

async function build(found: FoundEngine, values: Values, box: Settings): Promise<number> {
  process.stderr.write(LICENSE);
  if (values.yes !== true && !(await agrees())) {
    process.stderr.write('nothing was built; --yes accepts the license\n');
    return ExitCode.usage;
  }
  const order = {
    image: box.image,
    folder: values.fromFolder,
    base: values.base,
    remotion: values.remotion,
    say: (line: string) => void process.stderr.write(`${line}\n`),
  };
  process.stdout.write(`${await buildRuntime(found, order, box)}\n`);
  return ExitCode.done;
}

async function agrees(): Promise<boolean> {
  if (!process.stdin.isTTY) return false;
  const terminal = createInterface({ input: process.stdin, output: process.stderr });
  try {
    return /^y(?:es)?$/i.test((await terminal.question('Go on? [y/N] ')).trim());
  } finally {
    terminal.close();
  }
}

async function show({ engine, container }: FoundEngine, _values: Values, { image }: Settings): Promise<number> {
  const found = await engine.docker
    .getImage(image)
    .inspect()
    .catch((error: unknown) => {
      if (statusOf(error) === 404) return undefined;
      throw error;
    });
  if (found === undefined)
    throw new ExecutorUnusable(`${container} has no image ${image}; make it with "reelhost runtime build"`);
  const { Size, Created } = found;
  if (!image.includes('@')) process.stderr.write(UNPINNED);
  process.stdout.write(
    `${announcedDigest(image, found)}\n${image} in ${container}, ${(Size / 1e9).toFixed(1)} GB, made ${Created}\n`,
  );
  return ExitCode.done;
}

/**
 * Removes the image with its imported base, its containers and their volumes, and the volumes of ended sessions. It
 * refuses while an executor uses the image.
 */
async function remove({ engine }: FoundEngine, _values: Values, { image }: Settings): Promise<number> {
  const { docker } = engine;
  const label = [LABEL.kind];
  const containers = await docker.listContainers({ all: true, filters: { label, ancestor: [image] } });
  if (containers.some((each) => isInUse(each.Labels) && !isFromEarlierBoot(each)))
    throw new ExecutorUnusable('an executor uses the image: stop it first');
  for (const { Id } of containers) await docker.getContainer(Id).remove({ force: true, v: true });
  const mounted = new Set(containers.flatMap(({ Mounts }) => Mounts.map(({ Name }) => Name)));
  const { Volumes } = await docker.listVolumes({ filters: { label } });
  const volumes = (Volumes ?? []).filter(({ Name, Labels }) => mounted.has(Name) || isUseless(Labels, Date.now()));
  for (const { Name } of volumes) await docker.getVolume(Name).remove();
  let images = 0;
  // An image that is named by its digest was pulled, so it has no imported base.
  for (const name of image.includes('@') ? [image] : [image, readImageName(image).base]) {
    try {
      await docker.getImage(name).remove();
      images += 1;
    } catch (error) {
      if (statusOf(error) !== 404) throw new ExecutorUnusable(`${name} cannot be removed: ${(error as Error).message}`);
    }
  }
  process.stdout.write(`removed ${images} images, ${containers.length} containers and ${volumes.length} volumes\n`);
  return ExitCode.done;
}
