/** Where the system's own tools are. `PATH` is never searched: any project folder or shim may be on it. */
import { userInfo } from 'node:os';
import { programProblem } from './programs.js';

/** The folders in search order. NixOS has almost nothing in the first three; its programs are in profiles. */
export function systemFolders(): string[] {
  return [
    '/usr/bin',
    '/bin',
    '/usr/local/bin',
    '/run/current-system/sw/bin',
    '/nix/var/nix/profiles/default/bin',
    ...userProfiles(),
  ];
}

/** The absolute path of a tool such as `cp` or `bwrap`, if one of `folders` has it. */
export function systemProgram(name: string, folders: readonly string[] = systemFolders()): string | undefined {
  return folders.map((folder) => `${folder}/${name}`).find((path) => programProblem(path, '', '/') === null);
}

/** From the user database, because `sudo` may keep another user's `HOME`. */
function userProfiles(): string[] {
  try {
    const { username, homedir } = userInfo();
    return [
      `/etc/profiles/per-user/${username}/bin`,
      `${homedir}/.nix-profile/bin`,
      `${homedir}/.local/state/nix/profile/bin`,
    ];
  } catch {
    // A container's user may have no entry.
    return [];
  }
}
