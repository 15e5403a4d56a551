/**
 * Builds a task's view, which is what the sandbox shows to all its jobs: the system, empty folders in memory, the
 * program, and the paths that the owner has named. It is rebuilt for each job, because programs are upgraded and links
 * change. A job's values do not affect it.
 */
import { dirname, isAbsolute } from 'node:path';
import { claimPrivateFolder, lastingSocketFolder, scratchFolder } from '@reelhost/daemon/fs/temporary-folder';
import { parseArgument } from '@reelhost/daemon/tasks/command-task';
import { grantProblem, type HostPlaces, type TaskSandbox } from '@reelhost/daemon/tasks/task-sandbox';
import type { CommandTemplate } from '../program/launch.js';
import { installationOf } from './installation.js';
import { Layout } from './layout.js';
import { SandboxUnavailable } from './mechanism.js';
import { isMountable, PublicCopy, SETTINGS_FOLDER } from './private-settings.js';
import { SYSTEM } from './profile.js';
import { type Route, routeOf, routesOf, strictRouteOf } from './route.js';
import { type Touch, userFonts } from './user-fonts.js';

const MAX_PATH_LENGTH = 4_095;

export type SandboxedTask = Pick<CommandTemplate, 'program' | 'templates' | 'workingDir' | 'replace'> & {
  readonly sandbox: TaskSandbox;
};

/** Returns bubblewrap's options for an empty, writable folder of limited size. */
export type MemoryFolder = (path: string) => string[];

export interface TaskView {
  readonly layout: Layout;
  /** The real path of the owner's home folder. */
  readonly home: string;
  /** The paths that the sandbox shows for the program and its fonts, although the owner has not named them. */
  readonly inferred: readonly Route[];
  /** The font files and font settings that the task's configuration does not name. The sandbox shows them read-only. */
  readonly fonts: readonly Route[];
  readonly otherFonts: readonly string[];
  /** The real paths of the single files that `read` and `command` name. */
  readonly files: readonly string[];
  /** The real paths in `/etc` that are hidden because other users may not read them. */
  readonly privateSettings: readonly string[];
}

/** Lists the paths that the task's own settings name. Any of them may be on a hung mount. */
export function ownersPaths(task: SandboxedTask): string[] {
  return [...grantsOf(task).map(([, path]) => path), ...namedPaths(task)];
}

/** @param env the variables inside the sandbox @throws SandboxUnavailable */
export async function taskView(
  task: SandboxedTask,
  env: Readonly<Record<string, string>>,
  memoryFolder: MemoryFolder,
  touch: Touch,
): Promise<TaskView> {
  const places = await realPlaces(task.sandbox.places);
  const [system, grants, named, installation, fonts, secrets] = await Promise.all([
    routesOf(SYSTEM),
    Promise.all(grantsOf(task).map(([key, path]) => grantedRoute(key, path, places))),
    routesOf(namedPaths(task)),
    installationOf(task.program, env['PATH'] ?? '', places.home),
    userFonts(env, places, touch),
    hiddenRoutes(task),
  ]);
  if (installation.packaging !== undefined) {
    const problem = `${task.program} is a ${installation.packaging}, which cannot start inside a sandbox`;
    throw new SandboxUnavailable(problem, 'install it from another source, or set sandbox = false');
  }
  const layout = new Layout();
  for (const path of new Set(['/tmp', '/dev/shm', env['HOME'] ?? '', env['TMPDIR'] ?? ''])) {
    if (!isAbsolute(path)) continue;
    const route = await routeOf(path);
    const real = route?.real ?? path;
    if (route !== undefined) layout.lead(route);
    if (real !== '/') layout.mount({ path: real, kind: 'memory', words: memoryFolder(real) });
  }
  const files = named.filter(({ stats }) => stats.isFile());
  const inferred = [...installation.routes, ...fonts.routes];
  for (const route of [...system, ...inferred, ...grants, ...files]) if (route) layout.show(route);
  maskAll(layout, secrets, memoryFolder);
  const privateSettings = await maskPrivateSettings(layout, grants, places, memoryFolder);
  const single = [...grants, ...files].flatMap((route) => (route?.stats.isFile() ? [route.real] : []));
  const ungranted = fonts.routes.filter(({ real }) => ![...grants, ...files].some((route) => route?.real === real));
  return {
    layout,
    home: places.home,
    inferred,
    fonts: ungranted,
    otherFonts: fonts.others,
    files: single,
    privateSettings,
  };
}

/** Lists reelhost's own files and folders, which the sandbox hides, outer ones first. */
export async function hiddenRoutes({ sandbox: { places, secrets } }: SandboxedTask): Promise<Route[]> {
  // Create these folders now, because only existing paths can be masked, and an executor or another host may create
  // them while the job runs.
  for (const folder of [lastingSocketFolder(), scratchFolder()])
    if (secrets.includes(folder)) claimPrivateFolder([folder]);
  const routes = await routesOf(
    [places.configuration, places.state, places.socket, ...secrets].flatMap((path) => path ?? []),
  );
  return routes.sort((a, b) => a.real.length - b.real.length);
}

/** Hides those paths in `hidden` that the mounts added so far would make visible. */
export function maskAll(layout: Layout, hidden: readonly Route[], memoryFolder: MemoryFolder): void {
  for (const route of hidden) mask(layout, route, memoryFolder);
}

/** On root's host, shows only the public part of `/etc`, and what the task names. @returns the hidden paths */
async function maskPrivateSettings(
  layout: Layout,
  grants: readonly (Route | undefined)[],
  { state }: HostPlaces,
  memoryFolder: MemoryFolder,
): Promise<string[]> {
  const folder = process.geteuid?.() === 0 ? (await routeOf(SETTINGS_FOLDER))?.real : undefined;
  if (folder === undefined || grants.some((grant) => grant?.real === folder)) return [];
  const spare = isMountable(scratchFolder()) ? scratchFolder() : lastingSocketFolder();
  const parent = state !== undefined && isMountable(state) ? state : claimPrivateFolder([spare]);
  if (parent === undefined) throw new SandboxUnavailable(`${spare} is not a private folder`, 'remove it');
  const copy = new PublicCopy(folder, `${parent}/sandbox`);
  layout.mount({ path: folder, kind: 'shown', words: ['--ro-bind', copy.path, folder], copy: copy.path });
  const hidden = copy.update().filter(({ real }) => layout.mountOf(real)?.path === folder);
  maskAll(layout, hidden, memoryFolder);
  return hidden.map(({ real }) => real);
}

function grantsOf({ sandbox, workingDir }: SandboxedTask): (readonly [key: string, path: string])[] {
  const read = sandbox.read.map((path) => ['sandbox.read', path] as const);
  return workingDir === undefined ? read : [...read, ['working_dir', workingDir]];
}

/**
 * Resolves and checks a path from `sandbox.read` or `working_dir`. A missing `working_dir` is no error here; the job
 * fails later, as it does without a sandbox.
 */
async function grantedRoute(key: string, path: string, places: HostPlaces): Promise<Route | undefined> {
  const route = await (key === 'working_dir' ? strictRouteOf(path) : routeOf(path));
  // Check the path again, because a link in it may have changed since the configuration was validated.
  const problem = grantProblem(route?.real ?? path, places);
  if (problem !== undefined) throw new SandboxUnavailable(`${key}: ${problem}`, 'then run: reelhost reload');
  if (route !== undefined || key === 'working_dir') return route;
  throw new SandboxUnavailable(
    `${key}: ${path} does not exist or cannot be reached`,
    'create it, or remove it from the list',
  );
}

/**
 * Lists the command's arguments that may be paths, which are those without a placeholder. Of `--option=value` and
 * `name=/path`, only the value is listed. A relative path counts only if the task has a `working_dir`.
 */
function namedPaths({ templates, workingDir }: SandboxedTask): string[] {
  const words = templates.map(parseArgument).filter((parts) => parts.every((part) => typeof part === 'string'));
  return words
    .map((parts) => parts.join('').replace(/^[\w.-]+=(?=\/)|^-[\w.-]+=/, ''))
    .filter((word) => word.length <= MAX_PATH_LENGTH && !word.includes('\n'))
    .flatMap((word) => (isAbsolute(word) ? word : workingDir === undefined ? [] : `${workingDir}/${word}`));
}

async function realPlaces(places: HostPlaces): Promise<HostPlaces> {
  const real = Object.entries(places).map(async ([name, path]) => [
    name,
    path && ((await routeOf(path))?.real ?? path),
  ]);
  return Object.fromEntries(await Promise.all(real));
}

/**
 * Hides a path inside a folder that the sandbox shows. A system-wide host, for example, keeps its configuration and
 * keys in `/etc`.
 */
function mask(layout: Layout, { real: path, stats }: Route, memoryFolder: MemoryFolder): void {
  if (layout.mountOf(dirname(path))?.kind !== 'shown' || layout.mountOf(path)?.path === path) return;
  if (stats.isDirectory()) layout.mount({ path, kind: 'memory', words: memoryFolder(path) });
  else layout.mount({ path, kind: 'mask', words: ['--ro-bind', '/dev/null', path] });
}
