/**
 * Finds the system's own tools. The system's folders are searched before `PATH`, because `PATH` may hold any project's
 * folder or a shim.
 */
import { userInfo } from 'node:os';
import { programProblem } from './programs.js';

/** The folders of the user's Nix profiles. They are cached, because the user database may be on the network. */
let profiles: string[] | undefined;

/** The folders in search order. NixOS has almost nothing in the first three; its programs are in profiles. */
export function systemFolders(): string[] {
  profiles ??= userProfiles();
  return [
    '/usr/bin',
    '/bin',
    '/usr/local/bin',
    '/run/current-system/sw/bin',
    '/nix/var/nix/profiles/default/bin',
    ...profiles,
  ];
}

/** The absolute path of a tool such as `cp` or `bwrap`, if one of `folders` has it. */
export function systemProgram(name: string, folders: readonly string[] = systemFolders()): string | undefined {
  return folders.map((folder) => `${folder}/${name}`).find((path) => programProblem(path, '', '/') === null);
}

/**
 * The `PATH` for reelhost's own scripts and helper programs: the system's folders, and then this process's `PATH`, for
 * a system that keeps its tools elsewhere.
 */
export function systemPath(): string {
  const own = process.env['PATH'];
  return [...systemFolders(), ...(own ? [own] : [])].join(':');
}

/** Lists the user's Nix profiles. It reads the user database, because `sudo` may keep another user's `HOME`. */
function userProfiles(): string[] {
  try {
    const { username, homedir } = userInfo();
    return [
      `/etc/profiles/per-user/${username}/bin`,
      `${homedir}/.nix-profile/bin`,
      `${homedir}/.local/state/nix/profile/bin`,
    ];
  } catch {
    // A container's user may be missing from the user database.
    return [];
  }
}
