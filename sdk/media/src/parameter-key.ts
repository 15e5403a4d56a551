/** Normalises a key of `-x264-params` or the like as the library does: `_` means `-`, and x265 skips a leading `--`. */
export function parameterKey(typed: string): string {
  return typed.trim().replace(/^--/, '').replaceAll('_', '-');
}
