/**
 * Recognises runs of ffmpeg that write no file. Their only result is their log, which the caller already has, so they
 * are not replayed on another runner.
 *
 * A run qualifies only if all of its options and filters are in these lists. An unknown one causes a replay, because
 * some filters, such as vidstabdetect, write files by themselves.
 */

/** Options that write nothing, with and without a value. */
const WITH_VALUE = new Set(['-i', '-ss', '-t', '-to', '-map', '-v', '-loglevel', '-frames:v', '-r', '-threads']);
const ALONE = new Set(['-hide_banner', '-nostats', '-nostdin', '-y', '-n', '-vn', '-an', '-sn', '-dn']);
const FILTERS = new Set(['-vf', '-af', '-filter:v', '-filter:a', '-filter_complex']);
const MEASURING = new Set(
  'silencedetect volumedetect ebur128 astats blackdetect blackframe freezedetect cropdetect idet scdet select aselect showinfo ashowinfo signalstats fps scale format aformat aresample anull null'.split(
    ' ',
  ),
);

/** Whether ffmpeg only reads its inputs with these arguments. */
export function onlyMeasures(argv: readonly string[]): boolean {
  if (argv.slice(-3).join(' ') !== '-f null -') return false;
  const options = argv.slice(0, -3);
  for (let at = 0; at < options.length; at += 1) {
    const option = options[at] ?? '';
    if (ALONE.has(option)) continue;
    at += 1;
    if (FILTERS.has(option) ? !measure(options[at] ?? '') : !WITH_VALUE.has(option)) return false;
  }
  return true;
}

function measure(graph: string): boolean {
  // Remove quoted values first, so that the remaining commas and semicolons only separate filters.
  const filters = graph.replaceAll(/'[^']*'/g, '').split(/[,;]/);
  return filters.every((filter) =>
    MEASURING.has(
      filter
        .replaceAll(/\[[^[\]]*\]/g, '')
        .split('=')[0]
        ?.trim() ?? '',
    ),
  );
}
