/** Mentions `--mark-done` to the owner of a library that may have moved, and whose files would all run again. */
import { shellWord } from '@reelhost/protocol/internal';
import { printNotice } from '../terminal/terminal.js';
import { isEmptyFolder } from './disks/out-mount.js';
import type { Setup } from './setup.js';

/** Prints nothing if the output folder is empty. Call this before the first job of a watch without records. */
export function printFirstRunHint({ folder, out, options }: Setup): void {
  if (out === '' || isEmptyFolder(out)) return;
  const remedy =
    options.attached === true
      ? `stop the host and run: reelhost watch ${shellWord(folder)} --mark-done`
      : 'stop this watch and run it once with --mark-done';
  printNotice(
    `note: this watch has no records, so every file gets a job, but ${out} is not empty; if it has their results already, ${remedy}`,
  );
}
