/** Lists the host's mounts, and checks whether a path lies below a mount point. */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';

export interface Mount {
  readonly path: string;
  /** Such as `ext4` or `fuse.sshfs`. */
  readonly type: string;
}

/**
 * Lists the mounts, with inner ones last. It touches no mount, so a hung one cannot block it. The list is empty without
 * /proc.
 */
export function listMounts(): Mount[] {
  try {
    const lines = readFileSync('/proc/self/mounts', 'utf8').trimEnd().split('\n');
    return lines.map(mountOf).sort((a, b) => a.path.length - b.path.length);
  } catch {
    return [];
  }
}

/** Lists the mounts that /etc/fstab declares, whether or not they are mounted. The list is empty without that file. */
export function listFstab(): Mount[] {
  try {
    const lines = readFileSync('/etc/fstab', 'utf8').split('\n');
    const entries = lines.map((line) => line.trim().replace(/\s+/g, ' ')).filter((line) => !line.startsWith('#'));
    return entries
      .map(mountOf)
      .flatMap(({ path, type }) => (path.startsWith('/') ? { path: resolve(path), type } : []));
  } catch {
    return [];
  }
}

/** @param path absolute, and without links */
export function liesOnMount(path: string, mountPoint: string): boolean {
  return mountPoint === '/' || `${path}/`.startsWith(`${mountPoint}/`);
}

function mountOf(line: string): Mount {
  const [, escaped = '', type = ''] = line.split(' ');
  return { path: escaped.replace(/\\([0-7]{3})/g, (_, octal) => String.fromCharCode(Number.parseInt(octal, 8))), type };
}
