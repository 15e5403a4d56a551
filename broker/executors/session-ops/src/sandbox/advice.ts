/** Suggests the commands that give this host a usable sandbox. Tests pass `root`, which is put before every path. */
import { existsSync, readFileSync } from 'node:fs';
import { systemFolders } from '@reelhost/daemon/platform/system-folders';

/** The command that installs a package, by the distribution's ID in os-release(5). */
export const INSTALLERS: Readonly<Record<string, string>> = {
  debian: 'sudo apt install',
  fedora: 'sudo dnf install',
  arch: 'sudo pacman -S',
  alpine: 'sudo apk add',
};
const APPARMOR_PROFILE = 'bwrap-userns-restrict';

/**
 * Returns advice on how to get a working sandbox. `hasLandlock` says whether the caller could use Landlock instead of
 * bubblewrap.
 */
export function sandboxAdvice(platform: NodeJS.Platform = process.platform, root = '', hasLandlock = true): string {
  if (platform === 'darwin') return 'the macOS sandbox is untested; please report the output of "reelhost doctor"';
  if (platform !== 'linux') return 'there is no sandbox for this system';
  const has = (path: string): boolean => existsSync(root + path);
  // Check for a container first, because the sysctls below would mislead there: they are the host's, whereas it is the
  // container's own security profile that forbids user namespaces.
  const isContainer = has('/.dockerenv') || has('/run/.containerenv') || has('/run/secrets/kubernetes.io');
  if (isContainer && hasLandlock) {
    return 'in a container use Landlock: util-linux 2.41 or newer in the image, and Linux 5.13 or newer with Landlock enabled';
  }
  const sysctl = (name: string): string => textOf(`${root}/proc/sys/${name.replace('.', '/')}`).trim();
  const steps: string[] = [];
  if (!systemFolders().some((folder) => has(`${folder}/bwrap`))) {
    const installer = INSTALLERS[familyOf(root) ?? ''];
    steps.push(`install bubblewrap${installer === undefined ? '' : ` ("${installer} bubblewrap")`}`);
  }
  for (const [name, value] of [
    ['kernel.unprivileged_userns_clone', 1],
    ['user.max_user_namespaces', 16_384],
  ] as const) {
    if (sysctl(name) === '0')
      steps.push(`allow user namespaces ("sudo sysctl -w ${name}=${value}", and the same in /etc/sysctl.d)`);
  }
  if (sysctl('kernel.apparmor_restrict_unprivileged_userns') === '1') {
    const profile = `/etc/apparmor.d/${APPARMOR_PROFILE}`;
    const copy = `sudo apt install apparmor-profiles && sudo cp /usr/share/apparmor/extra-profiles/${APPARMOR_PROFILE} /etc/apparmor.d/ && `;
    steps.push(
      `load the AppArmor profile that allows bubblewrap ("${has(profile) ? '' : copy}sudo apparmor_parser -r ${profile}")`,
    );
  }
  const otherwise = hasLandlock ? ', or install util-linux 2.41 or newer for Landlock' : '';
  const inside = isContainer ? '; a container must allow user namespaces and a new /proc for that' : '';
  return (
    steps.join(', then ') || `make "bwrap --unshare-all --ro-bind / / true" work for this user${otherwise}${inside}`
  );
}

/** Returns the distribution's family, as a key of {@link INSTALLERS}. */
export function familyOf(root: string): string | undefined {
  const lines = textOf(`${root}/etc/os-release`)
    .split('\n')
    .filter((line) => /^ID(?:_LIKE)?=/.test(line));
  return lines.flatMap((line) => line.split(/[="' ]/)).find((id) => Object.hasOwn(INSTALLERS, id));
}

function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}
