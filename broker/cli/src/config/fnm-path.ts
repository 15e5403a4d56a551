/**
 * Keeps Node findable in the `PATH` that is stored for a service or a queued command, if the version manager fnm has
 * installed Node.
 */
import { readlinkSync } from 'node:fs';
import { delimiter, dirname, join, resolve } from 'node:path';

/**
 * Inserts the target of fnm's symbolic link into `PATH`, after the link, because the link disappears at a reboot or the
 * last logout. The link stays first, so that `fnm use` works in a job. The target is not resolved further, so that an
 * alias such as `default` still follows an upgrade of Node.
 */
export function addFnmTarget(env: NodeJS.ProcessEnv): void {
  const { FNM_MULTISHELL_PATH: link, PATH: path = '' } = env;
  if (!link) return;
  const folders = path.split(delimiter);
  const at = folders.indexOf(join(link, 'bin'));
  const target = at < 0 ? undefined : targetBinOf(link);
  if (target === undefined || folders[at + 1] === target) return;
  folders.splice(at + 1, 0, target);
  env['PATH'] = folders.join(delimiter);
}

function targetBinOf(link: string): string | undefined {
  try {
    return resolve(dirname(link), readlinkSync(link), 'bin');
  } catch {
    // The link is gone, as in a job that was queued before a reboot.
    return undefined;
  }
}
