/**
 * Matches the phrases with which ffmpeg's demuxers and decoders report damaged input. Log levels cannot be used for
 * this, because ffmpeg prints none by default.
 */
const DAMAGE =
  /: partial file|Invalid data found|Invalid NAL|[Pp]acket corrupt|corrupt (?:decoded|input)|rror while decoding|ended prematurely|Impossible to open|Could not open file ?:|Error during demuxing:/;

/** Returns the first line of the log that reports damaged input. */
export function damageIn(log: string): string | undefined {
  return log
    .split(/[\r\n]/)
    .find((line) => !/^(?:\[info\] )?(?:\s|Input #|Output #)|\] Opening '/.test(line) && DAMAGE.test(line));
}
