/** Prints what a preset job reports: its notices, and the plan of a dry run. */
import type { Notice } from '@reelhost/media';
import { fieldsOf, isFields, listOf, numberOf, textOf } from '../core/json-fields.js';
import { print, printable, printNotice } from '../terminal/terminal.js';

/** The notices in the result of a local job. */
export function noticesOf(result: unknown): Notice[] {
  const notices = listOf(fieldsOf(result)['notices']).filter(isFields);
  return notices.map(({ code, message }) => ({ code: textOf(code) ?? '', message: textOf(message) ?? '' }));
}

/** Prints the notices, and the plan of a dry run. @returns true for a dry run, which needs no summary */
export function printPresetResult(result: unknown): boolean {
  const { plan } = fieldsOf(result);
  const notes = noticesOf(result).map(({ message }) => `note: ${message}`);
  if (!isFields(plan)) {
    for (const note of notes) printNotice(note);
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
    // Do not wrap the command at the terminal's width, so that it can be pasted.
    process.stdout.write(`ffmpeg ${printable(listOf(argv).map(String).map(quoted).join(' '))}\n`);
  }
  return true;
}

/**
 * Quotes a word for a POSIX shell. It prefers double quotes where they are safe, because filters contain single ones.
 */
function quoted(word: string): string {
  if (/^[\w+=:,./-]+$/.test(word)) return word;
  return /["$`\\!]/.test(word) ? `'${word.replaceAll("'", "'\\''")}'` : `"${word}"`;
}
