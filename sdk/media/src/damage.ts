/** Finds damaged input by the phrases that ffmpeg's demuxers and decoders log, as its log has no levels by default. */
const DAMAGE =
  /: partial file|Invalid data found|Invalid NAL|[Pp]acket corrupt|corrupt (?:decoded|input)|rror while decoding|ended prematurely|Impossible to open|Could not open file ?:|Error during demuxing:/;

/** Returns the first line of the log that reports damaged input. */
export function damageIn(log: string): string | undefined {
  return log
    .split(/[\r\n]/)
    .find((line) => !/^(?:\[info\] )?(?:\s|Input #|Output #)|\] Opening '/.test(line) && DAMAGE.test(line));
}
