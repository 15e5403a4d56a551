/**
 * Detects that an sshfs connection was lost while ffmpeg was reading an input. The interrupted read returns zeros or
 * end-of-file, and sshfs reports the error only when the file is closed, where ffmpeg ignores it.
 *
 * So a shell keeps one input of each sshfs mount open while ffmpeg runs, then closes it and reports the error. The
 * executor does not open the file itself, because a hung mount would then freeze all its jobs.
 */
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { DISK_ERRORS } from '@reelhost/daemon/fs/disk-errors';
import { liesOnMount, listMounts } from '@reelhost/daemon/platform/mounts';
import { ownNode } from '@reelhost/daemon/platform/own-node';
import { systemPath } from '@reelhost/daemon/platform/system-folders';
import { abortReason } from '@reelhost/session-ops/ops/op';
import type { ShownFile } from '../sandbox/sandbox.js';
import { type CommandFile, DISK_ERROR_TEXTS, type FileError } from './file-errors.js';

const SSHFS = 'fuse.sshfs';
const UNCHECKED = 'the check of its sshfs connection did not finish';

/**
 * A shell script that opens a file, prints an empty line, and reads the path of Node. It then becomes that Node,
 * which closes the file and prints the error code or an empty line. No system tool is sure to report that error: the
 * `dd` of uutils drops it. The script ignores signals so that a shutdown does not end it early.
 */
const HOLD = `
trap '' HUP INT TERM
file=$1
if [ -d "$file" ]; then file=$(find "$file" -type f -print -quit); fi
[ -f "$file" ] && exec 3<"$file" || exit
echo
IFS= read -r node
exec "$node" -p 'try { fs.closeSync(3); "" } catch (error) { error.code }'`;

/**
 * Matches logos, subtitles, fonts and colour tables. ffmpeg reads them as it starts, so a later reconnection does no
 * harm.
 */
const READ_AT_START = /\.(?:png|jpe?g|webp|bmp|tiff?|svg|srt|ass|ssa|vtt|txt|ttf|ttc|otf|cube)$/i;

/** Returns one input file or folder for each sshfs mount that the command reads from while it runs. */
export function inputsOnSshfs(shown: readonly ShownFile[], files: readonly CommandFile[]): ShownFile[] {
  const mounts = listMounts();
  if (!mounts.some(({ type }) => type === SSHFS)) return [];
  const hasSeries = files.some(
    ({ role, kind, name }) =>
      role === 'input' && (kind === 'concat' || (READ_AT_START.test(name) && /[%*?]/.test(name))),
  );
  const inputs = new Map<string, ShownFile>();
  for (const file of shown.filter(({ path }) => hasSeries || !READ_AT_START.test(path))) {
    const mount = mounts.findLast(({ path }) => liesOnMount(file.path, path));
    if (mount?.type === SSHFS && !inputs.has(mount.path)) inputs.set(mount.path, file);
  }
  return [...inputs.values()];
}

/**
 * Runs `work` while holding the inputs open.
 * @returns the result of `work` as `end`, and as `lost` the error of an input whose connection was lost meanwhile,
 * or whose check was killed
 */
export async function whileOpen<T>(
  [input, ...others]: readonly ShownFile[],
  signal: AbortSignal,
  work: () => Promise<T>,
): Promise<{ end: T; lost?: FileError }> {
  if (input === undefined) return { end: await work() };
  const env = { PATH: systemPath(), LC_ALL: 'C' };
  const argv = ['-c', HOLD, 'sh', input.path];
  const shell = spawn('/bin/sh', argv, { cwd: '/', env, stdio: ['pipe', 'pipe', 'ignore'] });
  // Ignore the shell's errors, because ffmpeg itself reports an input that cannot be opened.
  shell.on('error', () => undefined).stdin.on('error', () => undefined);
  const lines = createInterface({ input: shell.stdout, signal })[Symbol.asyncIterator]();
  const nextLine = async (): Promise<string | undefined> => {
    const line = await lines.next();
    if (signal.aborted) throw abortReason(signal);
    return line.value;
  };
  try {
    const isOpen = (await nextLine()) !== undefined;
    const outcome = await whileOpen(others, signal, work);
    // Look for Node only now, because an upgrade may have removed it during the encode.
    shell.stdin.end(ownNode());
    const report = await nextLine();
    const { name } = input;
    if (isOpen && report === undefined) return { ...outcome, lost: { name, reason: UNCHECKED, code: undefined } };
    const code = DISK_ERRORS.find((each) => each === report);
    return code === undefined ? outcome : { ...outcome, lost: { name, reason: DISK_ERROR_TEXTS[code][0] ?? '', code } };
  } finally {
    // Do not wait for the shell, because a process that waits for a mount may survive SIGKILL.
    shell.kill('SIGKILL');
    shell.stdout.destroy();
    shell.unref();
  }
}
