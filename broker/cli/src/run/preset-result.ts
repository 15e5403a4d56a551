/** Prints what a preset job reports: its notices, and the plan of a dry run. */
import type { Notice } from '@reelhost/media';
import { fieldsOf, isFields, listOf, numberOf, textOf } from '../core/json-fields.js';
import { print, printable, remark } from '../terminal/terminal.js';

/** The notices in the result of a local job. */
export function noticesOf(result: unknown): Notice[] {
  const notices = listOf(fieldsOf(result)['notices']).filter(isFields);
  return notices.map(({ code, message }) => ({ code: textOf(code) ?? '', message: textOf(message) ?? '' }));
}

/** @returns whether it was a dry run, which has nothing more to tell */
export function tellPresetResult(result: unknown): boolean {
  const { plan } = fieldsOf(result);
  const notes = noticesOf(result).map(({ message }) => `note: ${message}`);
  if (!isFields(plan)) {
    for (const note of notes) remark(note);
    return false;
  }
  const streams = listOf(plan['streams'])
    .filter(isFields)
    .map(({ type, codec }) => `${type} ${codec}`.trim());
  const seconds = numberOf(plan['durationSec']);
  print(
    `would write ${plan['output']}: ${streams.join(', ')}${seconds ? `, ${seconds.toFixed(1)} s` : ''}`,
    ...notes,
    '',
  );
  for (const argv of [...listOf(plan['before']), plan['argv']]) {
    // Not folded to the terminal's width, so that it can be pasted.
    process.stdout.write(`ffmpeg ${printable(listOf(argv).map(String).map(quoted).join(' '))}\n`);
  }
  return true;
}

/** For a POSIX shell. Filters contain single quotes, so double quotes are easier to read where they are safe. */
function quoted(word: string): string {
  if (/^[\w+=:,./-]+$/.test(word)) return word;
  return /["$`\\!]/.test(word) ? `'${word.replaceAll("'", "'\\''")}'` : `"${word}"`;
}
