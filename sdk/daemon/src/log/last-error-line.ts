/** Finds the reason in the log of a program that failed. */

const MAX_REASON = 300;
/** Last lines of ffmpeg that name no cause. */
const SAYS_NOTHING =
  /^(?:Conversion failed!|Error opening (?:in|out)put files?(?::| ).*|Exiting normally.*|(?:frame|size) *=.*|\[[^\]]*\] (?:Qavg: .*|video:.*|Task finished with error code.*|Terminating thread .*|Could not open encoder before EOF|Nothing was written .*|Error sending frames .*|Error while opening encoder - maybe .*)|)$/;

export function lastErrorLine(log: string): string | undefined {
  // A log may be large, and only its end matters.
  const lines = log
    .slice(-8_192)
    .split(/[\r\n]+/)
    .map((line) => line.trim());
  const line = lines.findLast((each) => !SAYS_NOTHING.test(each)) ?? lines.findLast((each) => each !== '');
  return line?.replace(/^\[[^\]]* @ 0x[0-9a-f]+\] /, '').slice(0, MAX_REASON);
}
