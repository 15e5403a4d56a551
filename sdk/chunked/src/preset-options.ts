/** Rewrites the options of a preset's single pass into the forms that chunks need. */
import type { Option } from './command.js';

/** Matches the `fps` filter that a preset uses for a video whose first frames have a constant rate. */
const KEEPS_FRAMES = /(?<=^|,)fps=(\d+\/\d+)(?::round=\w+)?(?=,|$)/;
const OVERLOAD_PROTECTION = /:rematrix_maxval=[\d.]+|,alimiter=[^,]+/g;

/**
 * Rewrites the options that a preset chose for a constant-rate input into those for a variable-rate input, which
 * convert it to a constant rate. A preset judges the rate by the first frames only. `planChunks` sees every frame, and
 * drops the `fps` filter again if it is not needed.
 */
export function withFilledGrid(options: readonly Option[]): readonly Option[] {
  const filter = options.find(({ name, value }) => name === 'filter' && KEEPS_FRAMES.test(value));
  if (filter === undefined) return options;
  const [, rate = ''] = KEEPS_FRAMES.exec(filter.value) ?? [];
  return options.flatMap((option) => {
    if (option === filter) return { ...option, value: option.value.replace(KEEPS_FRAMES, 'fps=$1:eof_action=pass') };
    if (option.name !== 'fps_mode') return option;
    return [
      { ...option, value: 'cfr' },
      { name: 'r', specifier: '', value: rate },
    ];
  });
}

/**
 * Returns the options that identify a preset's video chunks. It omits the audio and tag options that presets have
 * gained since 0.4.0, so that the chunks of an encode that began before an upgrade still match.
 */
export function chunkIdentity(options: readonly Option[]): Option[] {
  return withFilledGrid(options)
    .filter(({ name }) => name !== 'aac_pns')
    .filter(({ name, value }) => name !== 'metadata' || !/^reel_name=./.test(value))
    .map((option) =>
      option.name === 'filter' ? { ...option, value: option.value.replace(OVERLOAD_PROTECTION, '') } : option,
    );
}
