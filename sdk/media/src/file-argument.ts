/** A path as an argument of ffmpeg or ffprobe, which take a leading dash for an option. */
export function fileArgument(path: string): string {
  return path.startsWith('-') ? `./${path}` : path;
}
