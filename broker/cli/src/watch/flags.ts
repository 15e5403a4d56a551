/** Reads the command line of `reelhost watch` into the settings that a `[[watch]]` would have. */
import { TOKEN_FILE_VARIABLE } from '@reelhost/daemon/tasks/offers';
import { takeSettings } from '@reelhost/daemon/tasks/settings';
import { expandHome } from '../config/paths.js';
import type { WatchSettings } from '../config/watch-settings.js';
import { parseArguments } from '../submit/arguments.js';
import type { WatchOptions } from './watch-options.js';

/** The parsed flags. Those that are named like their keys pass unchanged. Durations are in milliseconds. */
export interface WatchFlags extends Omit<WatchOptions, 'folder' | 'at_once'> {
  readonly atOnce: number;
  readonly settle?: number;
  readonly timeout?: number;
  readonly allowDamaged?: boolean;
  readonly tokenFile?: string;
  readonly caFile?: string;
}

/** Returns the settings that `up` has passed, or else those of the flags. @throws CommandError usage */
export function optionsOf(folder: string, words: string[], flags: WatchFlags): WatchOptions {
  const { atOnce, settle, timeout, allowDamaged, tokenFile, caFile, ...same } = flags;
  const passed = flags.attached === true ? takeSettings<WatchSettings>() : undefined;
  if (passed !== undefined) return { ...same, ...passed };
  return {
    ...same,
    folder: expandHome(folder),
    out: flags.out === undefined ? undefined : expandHome(flags.out),
    command: words.length === 0 ? undefined : words,
    args: flags.args === undefined ? undefined : parseArguments(flags.args).text,
    at_once: atOnce,
    settle_sec: settle && settle / 1_000,
    timeout_sec: timeout && timeout / 1_000,
    allow_damaged: allowDamaged,
    token_file: tokenFile ?? (flags.gateway && process.env[TOKEN_FILE_VARIABLE]),
    ca_file: caFile,
  };
}
