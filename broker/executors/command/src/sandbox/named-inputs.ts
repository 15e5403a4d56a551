/**
 * Mounts the input files and folders of a job whose task has `inputs`, each at its own path in the sandbox. The program
 * never changes the originals. An input folder in which the program starts gets an overlay that keeps changes in
 * memory, so that the program can write there, as it can on a fleet.
 */
import { lstat, readdir } from 'node:fs/promises';
import { isKernelPath, isWithin } from '@reelhost/daemon/tasks/task-sandbox';
import { type TaskContext, TaskError } from '@reelhost/sdk';
import { EarlierOutputs } from '../files/earlier-outputs.js';
import type { InputGuard } from '../files/input-guard.js';
import { guardOf, scanInputs } from '../files/input-scan.js';
import type { InputPaths } from '../files/path-arguments.js';
import type { JobView } from './job-view.js';
import { type Route, routesOf, strictRouteOf } from './route.js';
import { hiddenRoutes, type MemoryFolder, maskAll, type SandboxedTask } from './task-view.js';

/** Limits the paths that a job may name as inputs, because each takes a descriptor and a mount. */
const MAX_NAMED_PATHS = 500;

/**
 * A shell script that succeeds if the bubblewrap `$1` can put an overlay on the folder `$2`. That also depends on the
 * folder's file system. The script opens a file through the overlay, because on an rclone mount an overlay can be
 * created and listed, but its files cannot be read.
 */
export const TRY_OVERLAY = [
  'file=$(find "$2" -name ".reelhost-*" -prune -o -type f -print -quit 2>/dev/null)',
  '[ -r "$file" ] || file=/bin/sh',
  `"$1" --unshare-user --ro-bind / / --overlay-src "$2" --tmp-overlay "$2" /bin/sh -c ': <"$0"' "$file" 2>/dev/null`,
].join('; ');

export interface NamedInputs {
  readonly task: SandboxedTask;
  readonly paths: readonly string[];
  readonly cwd: string;
  readonly inMemory: MemoryFolder;
  /** The hidden paths in `/etc`. Those in an input folder become visible. */
  readonly privateSettings: readonly string[];
  mayFollowLinks(): Promise<boolean>;
  canOverlay(folder: string): Promise<boolean>;
}

/**
 * The real paths of the input folders that contain the working directory, or lie in it. They get an overlay if
 * possible, so that the program can write there as it can on a fleet. Both lists are empty for a watch's job.
 */
export interface StartFolders {
  readonly overlays: string[];
  /** The input folders that stay read-only, because bubblewrap cannot put an overlay on them. */
  readonly readOnly: string[];
}

/** @throws TaskError `invalid_args` */
export async function showNamedInputs(
  view: JobView,
  inputs: NamedInputs,
): Promise<StartFolders & { singleFiles: string[] }> {
  const { task, paths, mayFollowLinks } = inputs;
  if (paths.length > MAX_NAMED_PATHS) {
    const problem = `the job names ${paths.length} paths, but a sandbox shows at most ${MAX_NAMED_PATHS}`;
    throw new TaskError('invalid_args', `${problem}; name their folder`, { final: true });
  }
  const [hidden, [home], start] = await Promise.all([
    hiddenRoutes(task),
    routesOf([task.sandbox.places.home]),
    strictRouteOf(inputs.cwd),
  ]);
  const routes: Route[] = [];
  for (const path of paths) routes.push(await view.follow(path, mayFollowLinks));
  const shown: string[] = [];
  const folders: StartFolders = { overlays: [], readOnly: [] };
  for (const { real, stats } of routes.sort((a, b) => a.real.length - b.real.length)) {
    if (shown.some((outer) => isWithin(real, outer))) continue;
    shown.push(real);
    const isFolder = stats.isDirectory();
    if (isFolder) requireShowable(real, home, hidden);
    for (const path of inputs.privateSettings) if (isWithin(path, real)) view.layout.unmount(path);
    const isAtStart = isFolder && start !== undefined && (isWithin(start.real, real) || isWithin(real, start.real));
    // A watch's job gets no overlay, because bubblewrap mounts an overlay by path, and another user could swap the
    // folder for a link.
    if (isAtStart && (await mayFollowLinks()))
      folders[(await inputs.canOverlay(real)) ? 'overlays' : 'readOnly'].push(real);
    if (folders.overlays.includes(real)) view.addOverlay(real);
    else await view.show(real, !isFolder);
  }
  maskAll(view.layout, hidden, inputs.inMemory);
  return { ...folders, singleFiles: routes.filter(({ stats }) => stats.isFile()).map(({ real }) => real) };
}

/**
 * Checks the inputs as for a job that is sent to a fleet. A link that leads out of the inputs is rejected here too,
 * because the program could not read its target. Nothing is sent, so no size limit applies.
 * @throws TaskError `invalid_args`, `input_changed`
 */
export async function checkInputs(
  named: Readonly<Record<string, InputPaths>>,
  cwd: string,
  out: string | undefined,
  { task, signal }: Pick<TaskContext, 'task' | 'signal'>,
): Promise<InputGuard> {
  const earlierOutputs = out === undefined ? undefined : new EarlierOutputs({ task, out });
  const limits = { maxFiles: Number.POSITIVE_INFINITY, maxBytes: Number.POSITIVE_INFINITY };
  return guardOf(await scanInputs(named, { cwd, limits, signal, earlierOutputs }));
}

/**
 * Lists the paths that the program has created or changed in an overlay. For a new folder, it lists the folder but not
 * its content.
 * @param seen a path to the program's view of `folder`
 */
export async function namesWritten(seen: string, folder: string): Promise<string[]> {
  const written: string[] = [];
  for (const name of await readdir(seen).catch(() => [])) {
    // Skip the staging folders of this job and of others, which come and go.
    if (name.startsWith('.reelhost-')) continue;
    const [after, before] = await Promise.all(
      [seen, folder].map((at) => lstat(`${at}/${name}`).catch(() => undefined)),
    );
    if (after?.isDirectory() && before?.isDirectory())
      for (const inner of await namesWritten(`${seen}/${name}`, `${folder}/${name}`)) written.push(`${name}/${inner}`);
    else if (after !== undefined && (before === undefined || after.mtimeMs > before.mtimeMs)) written.push(name);
  }
  return written;
}

function requireShowable(folder: string, home: Route | undefined, hidden: readonly Route[]): void {
  const isHidden = isKernelPath(folder) || hidden.some(({ real }) => real === folder);
  if (!isHidden && !(home !== undefined && isWithin(home.real, folder))) return;
  const problem = isHidden ? 'is a folder that a sandbox hides' : 'contains the home folder, which a sandbox hides';
  throw new TaskError('invalid_args', `${folder} ${problem}; name only what the program needs`, { final: true });
}
