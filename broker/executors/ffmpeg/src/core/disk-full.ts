/**
 * Decides whether ffmpeg seems to have run out of disk space. Only the exit code and ffmpeg's own, unindented lines
 * count, because the log also quotes the media's metadata (a title may be "No space left on device"). The result is not
 * proof without a check of the disk: a name in the media can fake such a line after a line break.
 */

/** The exit codes for lack of space: 128 + SIGXFSZ, and since ffmpeg 6.1 also -ENOSPC and -EFBIG as a byte. */
const EXIT_CODES: ReadonlySet<number> = new Set([153, 228, 229]);

/**
 * Matches lines such as `Error writing trailer of out.mp4: REASON`, `out.mp4: REASON`, `[out#0/mp4 @ 0x5d1] Task
 * finished with error code: -28 (REASON)`.
 */
const OWN_LINE =
  /^(?:\[[^\]\n]*\] (?=Error |Task |Terminating |av_))?[^\s[:][^:\n]*(?:: (?:-\d+ \()?| -\d+ \()(?:No space left on device|File too large|Dis[ck] quota exceeded)\)?\r?$/m;

/** Whether this error text of the operating system means a full disk, an exceeded quota or a file that is too large. */
export function isLackOfSpace(reason: string): boolean {
  return OWN_LINE.test(`Error: ${reason}`);
}

/** Whether the exit code or the log of a finished run points to a lack of space. */
export function isDiskFull(exitCode: number, log: string): boolean {
  return EXIT_CODES.has(exitCode) || OWN_LINE.test(log);
}
