/** Reads an ffmpeg command, whose first word may be the program. */
import { shellWord } from '@reelhost/protocol/internal';

const PROGRAM = /^(?:.*\/)?(ffmpeg|ffprobe)$/;

/** Returns the arguments, without the word `ffmpeg`. */
export function ffmpegWords(words: readonly string[]): string[] {
  return words.slice(PROGRAM.test(words[0] ?? '') ? 1 : 0);
}

/**
 * Returns what to do if the command begins with another program's name, which ffmpeg would take for an output file.
 * @param instead how to use that program once it is a task
 */
export function otherProgramProblem([first = '-']: readonly string[], instead?: string): string | undefined {
  const program = PROGRAM.exec(first)?.[1];
  if (program === 'ffprobe') return 'only ffmpeg runs as a job; run ffprobe directly';
  if (program !== undefined || !isProgram(first)) return undefined;
  const advice =
    instead === undefined
      ? `queue any other with: reelhost submit -- ${shellWord(first)} …`
      : `declare ${first} as a [[task]] in the configuration, then: ${instead}`;
  return `this command runs only ffmpeg; ${advice}`;
}

/** Whether a first word looks like a program, because it is neither an option nor the name of a media file. */
function isProgram(word: string): boolean {
  return !/^[-{]/.test(word) && !/\.(?!(?:sh|bash|py|pl|rb|[cm]?js|php|exe|\d\d?)$)\w{1,8}$/.test(word);
}
