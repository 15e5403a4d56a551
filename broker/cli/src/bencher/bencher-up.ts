/**
 * Implements `reelhost bencher up`, which is `reelhost up` with a `[bencher]` table made from flags. It reads no
 * configuration file.
 */

import { type BencherConfig, BencherTable, withAbsolutePaths } from '../config/bencher-table.js';
import { checkConfig } from '../config/config.js';
import { expandHome, hostPaths, type PathOptions } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { printNotice } from '../terminal/terminal.js';
import { checkParts } from '../up/plan/part-check.js';
import { planParts } from '../up/plan/plan.js';
import { upWith } from '../up/up.js';

/** The flags of `bencher up`. Each flag that is not listed here sets a key of `[bencher]`, and is in camel case. */
export type BencherUpFlags = PathOptions & {
  key?: string;
  check?: boolean;
  logLevel?: string;
  [flag: string]: unknown;
};

const COMMAND = 'reelhost bencher up';

/** Runs until stopped. `notes` are printed first. @returns the exit code */
export async function bencherUp(flags: BencherUpFlags, notes: readonly string[]): Promise<number> {
  if (flags.key !== undefined) {
    // Set the process title, which replaces the arguments in the process list and so hides the key.
    process.title = COMMAND;
    process.env['BENCHER_RUNNER_KEY'] = flags.key;
    printNotice('warning: --key shows in the process list and the shell history; use --key-file or BENCHER_RUNNER_KEY');
  }
  for (const note of notes) printNotice(note);
  const config = { ...checkConfig('', hostPaths(flags)), file: COMMAND, bencher: tableOf(flags) };
  // Check the components first, so that a mistyped flag gives a short error and not a host that starts and stops.
  const faults = await checkParts(
    planParts(config, config.log_level, process.env).filter(({ kind }) => kind !== 'broker'),
  );
  if (faults.length > 0) throw new CommandError(ExitCode.badConfig, faults.join('\n'));
  return upWith(config, flags);
}

function tableOf(flags: BencherUpFlags): BencherConfig {
  const flagOf = (key: string): string => (key === 'allow_registries' ? 'allow-registry' : key.replaceAll('_', '-'));
  const given = (key: string): unknown =>
    flags[flagOf(key).replace(/-(.)/g, (_all, letter: string) => letter.toUpperCase())];
  const table = BencherTable.safeParse(
    Object.fromEntries(Object.keys(BencherTable.shape).map((key) => [key, given(key)])),
  );
  if (table.success) return withAbsolutePaths(table.data, expandHome);
  const lines = table.error.issues.map(({ path, message }) => `--${flagOf(String(path[0]))}: ${message}`);
  throw new CommandError(ExitCode.usage, lines.join('\n'));
}
