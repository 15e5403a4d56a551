/**
 * Copies the image's template into a workspace, and links its packages. A workspace's `node_modules` is a real folder
 * with one link per package, so Remotion can write its caches there, and they last for one session.
 */
import { spawn } from 'node:child_process';
import { mkdirSync, readdirSync, readlinkSync, realpathSync, rmSync, symlinkSync } from 'node:fs';
import { type ImageLayout, OWN_LAYOUT, REELBOLT_LAYOUT } from '../../core/image-layout.js';
import { above, inside, invalid, Refusal, ROOT } from './folders.js';
import type { Names } from './protocol.js';

const PACKAGES = 'node_modules';
/**
 * The folders in `node_modules` that Remotion writes to, so they cannot be links into the read-only image. `CACHE` is
 * left out. `DOWNLOADS` holds the browser, so it becomes a real folder with a link to each of the image's entries.
 */
const CACHE = '.cache';
const DOWNLOADS = '.remotion';

/**
 * Copies the template into a new workspace, and links the packages. In reelhost's own image the template already
 * contains those links.
 */
export async function copyTemplate({ template, packages }: ImageLayout): Promise<void> {
  const entries = readdirSync(template).map((name) => `${template}/${name}`);
  await copy(entries.filter((path) => path !== packages));
  if (!entries.includes(packages)) return;
  // Remove the links that an earlier attempt may have made.
  rmSync(`${ROOT}/${PACKAGES}`, { recursive: true, force: true });
  linkEach(packages, `${ROOT}/${PACKAGES}`);
}

async function copy(paths: readonly string[]): Promise<void> {
  const cp = spawn('cp', ['-a', ...paths, ROOT], { stdio: ['ignore', 'ignore', 'pipe'] });
  let said = '';
  cp.stderr.on('data', (chunk: Buffer) => {
    said = (said + chunk.toString()).slice(0, 1_000);
  });
  const code = await new Promise((resolve, reject) => cp.on('error', reject).on('close', resolve));
  if (code !== 0) throw new Refusal(/No space left/.test(said) ? 'ENOSPC' : 'fill_failed', said.trim());
}

function linkEach(from: string, to: string): void {
  mkdirSync(to);
  for (const name of readdirSync(from)) {
    if (name === DOWNLOADS) linkEach(`${from}/${name}`, `${to}/${name}`);
    else if (name !== CACHE) symlinkSync(`${from}/${name}`, `${to}/${name}`);
  }
}

/**
 * Resolves a workspace path in `node_modules` to its real path in the image, which is read-only and so cannot change.
 * Returns undefined unless the path goes through a link that points to the image's package of the same name, because
 * any other link was made by the project.
 * @throws ENOENT when the package has no such entry
 */
export function packagePath(names: Names): string | undefined {
  if (names[0] !== PACKAGES) return undefined;
  const link = names.slice(0, names[1] === DOWNLOADS ? 3 : 2);
  const target = targetOf(link);
  const layout = [OWN_LAYOUT, REELBOLT_LAYOUT].find(
    ({ packages }) => target === [packages, ...link.slice(1)].join('/'),
  );
  if (layout === undefined) return undefined;
  const real = realpathSync([layout.packages, ...names.slice(1)].join('/'));
  if (!real.startsWith(`${layout.packages}/`)) throw invalid('it is a symbolic link');
  return real;
}

function targetOf(names: Names): string | undefined {
  try {
    return above(names, false, (folder, name) => readlinkSync(inside(folder, name)));
  } catch {
    return undefined;
  }
}
