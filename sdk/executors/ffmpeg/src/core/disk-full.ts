/**
 * Whether ffmpeg seems to have failed because it could write no more. Only the disk can confirm it: a name inside the
 * media may hold a line break and then a line in ffmpeg's own words. Its log also holds texts from the media (a title
 * may be "No space left on device"), so only the exit code and lines that ffmpeg words itself count. Texts of the media
 * stand in indented lines.
 */

/** 128 + SIGXFSZ, and since ffmpeg 6.1 the error itself: -ENOSPC and -EFBIG as a byte. */
const EXIT_CODES: ReadonlySet<number> = new Set([153, 228, 229]);

/**
 * `Error writing trailer of out.mp4: REASON`, `out.mp4: REASON`, `[out#0/mp4 @ 0x5d1] Task finished with error code:
 * -28 (REASON)`.
 */
const OWN_LINE =
  /^(?:\[[^\]\n]*\] (?=Error |Task |Terminating |av_))?[^\s[:][^:\n]*(?:: (?:-\d+ \()?| -\d+ \()(?:No space left on device|File too large|Dis[ck] quota exceeded)\)?\r?$/m;

/** Whether these words of the operating system mean that it could write no more. */
export function isLackOfSpace(reason: string): boolean {
  return OWN_LINE.test(`Error: ${reason}`);
}

/** Judges a run that has ended. */
export function isDiskFull(exitCode: number, log: string): boolean {
  return EXIT_CODES.has(exitCode) || OWN_LINE.test(log);
}
