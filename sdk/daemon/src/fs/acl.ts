/**
 * Copies a file's POSIX ACL with the system's tools, because Node has no call for that. It uses the first that works:
 * GNU cp, which also copies extended attributes; getfacl and setfacl; and Perl, which only confirms that neither file
 * has an ACL. Other cps are never used: that of uutils leaves a folder's default ACL on the target, and BusyBox's
 * copies nothing. It also finds out whether a folder has a default ACL.
 */
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { constants, type Stats } from 'node:fs';
import { type FileHandle, lstat, open, realpath, unlink } from 'node:fs/promises';
import { text } from 'node:stream/consumers';
import { systemProgram } from '../platform/system-folders.js';

/** A tool reaches the target through its descriptor, so nobody can swap the target for a link. */
const TARGET = '/proc/self/fd/3';
const CP_OPTIONS = ['--attributes-only', '--preserve=mode,xattr'];
/** The number of the system call `getxattr`. That of `listxattr` is higher by 3. */
const GETXATTR: Partial<Record<NodeJS.Architecture, number>> = { x64: 191, arm64: 8, riscv64: 8, loong64: 8 };
/** Prints a letter of {@link Attributes} for each path on its input. 61 is ENODATA, and 95 is ENOTSUP. */
const LIST_ATTRIBUTES = `$call = shift; $name = "system.posix_acl_access"; $/ = "\\0";
while (<STDIN>) {
  chomp;
  $hasNoAcl = syscall($call, $_, $name, 0, 0) < 0 && ($! == 61 || $! == 95);
  $size = syscall($call + 3, $_, 0, 0);
  print !$hasNoAcl ? "a" : $size == 0 || $size < 0 && $! == 95 ? "n" : "o";
}`;
/** Prints a line for each folder on its input: the default ACL in hex, or `?` if that cannot be read. */
const LIST_DEFAULT_ACLS = `$call = shift; $name = "system.posix_acl_default"; $/ = "\\0";
while (<STDIN>) {
  chomp;
  $value = "\\0" x 65536;
  $size = syscall($call, $_, $name, $value, 65536);
  print $size >= 0 ? unpack("H*", substr($value, 0, $size)) : $! == 61 || $! == 95 ? "" : "?", "\\n";
}`;

/** A file's extended attributes: `n` for none, `o` for others than an ACL, and `a` if it may have an ACL. */
type Attributes = 'n' | 'o' | 'a';

let isGnuCp = false;

/** The file whose ACL is copied. `path` has no link in it. */
export interface AclSource extends Pick<Stats, 'gid' | 'mode'> {
  readonly path: string;
}

/**
 * Gives `target` the ACL of `source`, and removes any other. It may also change the target's mode.
 * @returns `copied` if the source's mode now grants nobody more on the target, `none` if neither file has an ACL and so
 *   the mode alone decides, and `failed` otherwise
 */
export async function copyAcl(
  source: AclSource,
  target: FileHandle,
  isSameGroup: boolean,
): Promise<'copied' | 'none' | 'failed'> {
  if (process.platform !== 'linux') return 'none';
  const succeeds = async (name: string, ...args: string[]): Promise<boolean> =>
    (await outputOf(name, args, { files: [target] })) !== undefined;
  if (isSameGroup && (await hasGnuCp()) && (await succeeds('cp', ...CP_OPTIONS, source.path, TARGET))) return 'copied';
  const entries = (await outputOf('getfacl', ['-cnEp', source.path], {}))?.trim().split('\n');
  if (entries !== undefined) {
    // Linux ignores an ACL whose mask is empty.
    const hasAcl = entries.length > 3 && (isSameGroup || (source.mode & 0o070) !== 0);
    const wanted = isSameGroup ? entries : forOtherGroup(entries, source.gid);
    if (await succeeds('setfacl', `--set=${hasAcl ? wanted.join(',') : 'u::rw,g::-,o::-'}`, TARGET))
      return hasAcl ? 'copied' : 'none';
  }
  return (await attributesOf([source.path, TARGET], target)).includes('a') ? 'failed' : 'none';
}

/**
 * Does what {@link copyAcl} does, with one process for several targets that have the groups of their sources.
 *
 * cp takes several sources only with a folder in which each target has its source's name. So each source is opened
 * here, and cp gets the target under the same descriptor number.
 * @returns whether all are `copied`. Otherwise each still needs {@link copyAcl}
 */
export async function copyAclsTogether(pairs: readonly { source: AclSource; target: FileHandle }[]): Promise<boolean> {
  if (process.platform !== 'linux' || pairs.length < 2 || !(await hasGnuCp())) return false;
  const flags = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;
  const sources = await Promise.all(pairs.map(({ source }) => open(source.path, flags).catch(() => undefined)));
  try {
    const own = await realpath('/proc/self/fd').catch(() => undefined);
    if (own === undefined || !sources.every((source) => source !== undefined)) return false;
    const files: (FileHandle | undefined)[] = [];
    for (const [at, { fd }] of sources.entries()) files[fd - 3] = pairs[at]?.target;
    const paths = sources.map(({ fd }) => `${own}/${fd}`);
    return (await outputOf('cp', [...CP_OPTIONS, ...paths, '/proc/self/fd/'], { files })) !== undefined;
  } finally {
    await Promise.allSettled(sources.map((source) => source?.close()));
  }
}

/**
 * Gives the user `uid` the owner's rights in `mode`, which is the mode of `target`, as far as the mask allows. The mask
 * stays, because a wider one would also widen other entries. Does nothing without setfacl, or on a disk without ACLs.
 */
export async function grantFormerOwner(target: FileHandle, uid: number, mode: number): Promise<void> {
  const [owner, mask, others] = [mode >> 6, (mode >> 3) & 0o7, mode & 0o7];
  // The entry is useless unless the mask allows more than others have, and harmful if it allows less.
  if (process.platform !== 'linux' || mask === others || (others & ~mask) !== 0) return;
  await outputOf('setfacl', ['--no-mask', `--modify=u:${uid}:${owner}`, TARGET], { files: [target] });
}

async function hasGnuCp(): Promise<boolean> {
  isGnuCp ||= (await outputOf('cp', ['--version'], {}))?.includes('GNU coreutils') === true;
  return isGnuCp;
}

/**
 * Finds those of `names` that have no extended attribute, and so no ACL, in any of `folders`. They need no
 * {@link copyAcl}. One process answers for all of them. Without Perl it finds none.
 * @param folders real paths, to which a name is appended
 */
export async function withoutAttributes(folders: readonly string[], names: readonly string[]): Promise<Set<string>> {
  const found = await attributesOf(names.flatMap((name) => folders.map((folder) => folder + name)));
  return new Set(names.filter((_, at) => folders.every((_, next) => found[at * folders.length + next] === 'n')));
}

async function attributesOf(paths: readonly string[], target?: FileHandle): Promise<Attributes[]> {
  const call = process.platform === 'linux' ? GETXATTR[process.arch] : undefined;
  const args = ['-e', LIST_ATTRIBUTES, String(call)];
  const letters = call === undefined ? '' : await outputOf('perl', args, { files: [target], input: paths.join('\0') });
  return paths.map((_, at) => (letters?.[at] ?? 'a') as Attributes);
}

/**
 * Reads the default ACLs of folders with one process.
 * @param folders real paths
 * @returns for each folder a text that is equal for equal ACLs and empty for none, or undefined, as without Perl
 */
export async function defaultAclsOf(folders: readonly string[]): Promise<(string | undefined)[]> {
  const call = process.platform === 'linux' ? GETXATTR[process.arch] : undefined;
  const args = ['-e', LIST_DEFAULT_ACLS, String(call)];
  const output = call === undefined ? undefined : await outputOf('perl', args, { input: folders.join('\0') });
  const lines = output?.split('\n') ?? [];
  return folders.map((_, at) => (lines[at] === '?' ? undefined : lines[at]));
}

/**
 * Whether new files in a private folder ignore the umask, as they do under a default ACL. A shell creates one to find
 * out, because a change of this process's umask would also affect the files that its other threads create.
 * @returns undefined if that fails, or the system is not Linux
 */
export async function ignoresUmask(folder: string): Promise<boolean | undefined> {
  if (process.platform !== 'linux') return undefined;
  const name = `.reelhost-${randomUUID()}`;
  const handle = await open(folder, constants.O_RDONLY | constants.O_DIRECTORY);
  await outputOf('sh', ['-c', `umask 777; : >${TARGET}/${name}`], { files: [handle] }).finally(() => handle.close());
  const made = await lstat(`${folder}/${name}`).catch(() => undefined);
  if (made === undefined) return undefined;
  await unlink(`${folder}/${name}`);
  return (made.mode & 0o777) !== 0;
}

/**
 * Rewrites the ACL of a file of the group `gid` for a file of another group. The group `gid` gets a named entry. The
 * file's new group gets only what every group and others had, because its members may be any of those.
 */
function forOtherGroup(entries: readonly string[], gid: number): string[] {
  const classes = entries.filter((entry) => /^(?:group|other):/.test(entry));
  const shared = [...'rwx'].filter((right) => classes.every((entry) => entry.slice(-3).includes(right)));
  const named = entries.map((entry) => entry.replace(/^group::/, `group:${gid}:`));
  // If the ACL also names `gid`, setfacl keeps the later entry.
  return [...named, `group::${shared.join('') || '-'}`];
}

/** Runs a system tool with `files` open as the descriptors from 3 on. @returns undefined if the tool is missing or fails */
async function outputOf(
  name: string,
  args: readonly string[],
  { files = [], input }: { files?: readonly (FileHandle | undefined)[]; input?: string },
): Promise<string | undefined> {
  const program = systemProgram(name);
  if (program === undefined) return undefined;
  try {
    const passed = Array.from(files, (file) => file?.fd ?? ('ignore' as const));
    const child = spawn(program, args, { env: {}, stdio: ['pipe', 'pipe', 'ignore', ...passed] });
    // A tool that ends without reading its input tells the outcome by its exit code.
    child.stdin?.on('error', () => undefined).end(input);
    const [[code], output] = await Promise.all([once(child, 'close'), child.stdout && text(child.stdout)]);
    return code === 0 ? (output ?? '') : undefined;
  } catch {
    return undefined;
  }
}
