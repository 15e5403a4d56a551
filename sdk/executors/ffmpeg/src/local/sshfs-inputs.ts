/**
 * Detects a lost sshfs connection while ffmpeg reads. sshfs answers a read that a lost connection interrupts with zeros
 * or with the end of the file. It reports the error only when the file is closed, which ffmpeg ignores. So a shell
 * keeps one input of each such mount open while ffmpeg runs, and closes it afterwards. A descriptor of this process
 * would freeze all jobs if the share hung.
 */
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { liesOnMount, listMounts, systemPath } from '@reelhost/daemon/internal';
import { abortReason } from '@reelhost/session-ops/ops/op';
import type { ShownFile } from '../sandbox/sandbox.js';
import { CODES, type CommandFile, type FileError } from './file-errors.js';

const SSHFS = 'fuse.sshfs';

/**
 * A script that holds a file open. It prints an empty line once the file is open, and dd's error at the end of stdin. A
 * shutdown must not end it early.
 */
const HOLD = `
trap '' HUP INT TERM
file=$1
if [ -d "$file" ]; then file=$(find "$file" -type f -print -quit); fi
[ -f "$file" ] && exec 3<"$file" || exit
echo
read -r _
exec dd count=0 <&3 2>&1`;

/**
 * Matches logos, subtitles, fonts and colour tables. ffmpeg reads them as it starts, so a later reconnection does no
 * harm.
 */
const READ_AT_START = /\.(?:png|jpe?g|webp|bmp|tiff?|svg|srt|ass|ssa|vtt|txt|ttf|ttc|otf|cube)$/i;

/** One file or folder for each mount of sshfs that the command reads from while it runs. */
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

/** @returns the result of `work`, and the error of an input whose connection was lost meanwhile */
export async function whileOpen<T>(
  [input, ...others]: readonly ShownFile[],
  signal: AbortSignal,
  work: () => Promise<T>,
): Promise<{ end: T; lost?: FileError }> {
  if (input === undefined) return { end: await work() };
  const env = { PATH: systemPath(), LC_ALL: 'C' };
  const shell = spawn('/bin/sh', ['-c', HOLD, 'sh', input.path], { cwd: '/', env, stdio: ['pipe', 'pipe', 'ignore'] });
  // Ignore the shell's errors, because ffmpeg itself reports an input that cannot be opened.
  shell.on('error', () => undefined).stdin.on('error', () => undefined);
  const lines = createInterface({ input: shell.stdout, signal })[Symbol.asyncIterator]();
  const nextLine = async (): Promise<string> => {
    const line = await lines.next();
    if (signal.aborted) throw abortReason(signal);
    return line.value ?? '';
  };
  try {
    await nextLine();
    const outcome = await whileOpen(others, signal, work);
    shell.stdin.end();
    const reason = (await nextLine()).split(': ').at(-1) ?? '';
    const code = CODES.get(reason);
    return code === undefined ? outcome : { ...outcome, lost: { name: input.name, reason, code } };
  } finally {
    // Do not wait for the shell, because a process that waits for a mount may survive SIGKILL.
    shell.kill('SIGKILL');
    shell.stdout.destroy();
    shell.unref();
  }
}
