/**
 * Normalises a key of an option such as `-x264-params`, as the encoder does: `_` means `-`, and x265 skips a leading
 * `--`.
 */
export function parameterKey(typed: string): string {
  return typed.trim().replace(/^--/, '').replaceAll('_', '-');
}
