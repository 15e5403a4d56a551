/** Joins a watch's settings with the flags that apply to one run of it. */
import type { PathOptions } from '../config/paths.js';
import { asFlag, asKey, type KeyNamer, type WatchSettings } from '../config/watch-settings.js';

export interface WatchOptions extends WatchSettings, PathOptions {
  readonly once?: boolean;
  readonly retry?: boolean;
  readonly markDone?: boolean;
  readonly dryRun?: boolean;
  /** Whether `reelhost up` runs the watch. */
  readonly attached?: boolean;
  /** Whether the settings come from a `[[watch]]` although `up` does not run it, as for `--mark-done`. */
  readonly isConfigured?: boolean;
  readonly json?: boolean;
}

/** Names a setting as the user has written it. */
export function namerOf({ attached, isConfigured }: WatchOptions): KeyNamer {
  return attached === true || isConfigured === true ? asKey : asFlag;
}

export function millisecondsOf(seconds: number | undefined): number | undefined {
  return seconds && Math.round(seconds * 1_000);
}
