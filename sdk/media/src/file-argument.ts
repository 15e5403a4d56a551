/** Makes a path safe as an argument of ffmpeg or ffprobe, which would read a leading dash as an option. */
export function fileArgument(path: string): string {
  return path.startsWith('-') ? `./${path}` : path;
}
