/**
 * Reads an executor's command line from a table, in which each option has a name, a value, a help text and a reader.
 * The same table generates `--help`.
 */

import { LOG_LEVELS } from '@reelhost/daemon/log/daemon-log';
import { readCaFile } from '@reelhost/daemon/net/extra-ca';
import { parseStoreEntry } from '@reelhost/daemon/net/store-rule';
import { Command, Option } from 'commander';

/**
 * One option. `read` parses its value, and throws an error that says what is expected if the value is invalid.
 * `initial` is the default, which `read` parses too.
 */
export interface OptionSpec<T> {
  readonly value: string;
  readonly help: string;
  readonly initial?: string;
  /** A variable of the environment that is read when the option is not given. */
  readonly variable?: string;
  /** The option may be given several times, and its value is a list. */
  readonly repeatable?: true;
  /** The option takes no value. `read` receives `'true'` if it is given. */
  readonly isSwitch?: true;
  read(text: string): T;
}

/** Options by name, without the dashes. */
export type OptionTable = Readonly<Record<string, OptionSpec<unknown>>>;

/** The parsed values of a table. An option without an initial value may be absent. */
export type OptionValues<T extends OptionTable> = { readonly [K in keyof T]: OptionValue<T[K]> };
type OptionValue<S extends OptionSpec<unknown>> = S extends { repeatable: true }
  ? readonly ReturnType<S['read']>[]
  : S extends { initial: string }
    ? ReturnType<S['read']>
    : ReturnType<S['read']> | undefined;

/** A mistake in the command line. The message names the option and what is expected. */
export class UsageError extends Error {
  override readonly name = 'UsageError';
}

/** Reads an option that accepts any text. */
export const anyText = (text: string): string => text;

/** Returns a reader that accepts only the given words. */
export function oneOf<const T extends string>(...allowed: readonly T[]): (text: string) => T {
  return (text) => {
    const found = allowed.find((each) => each === text);
    if (found === undefined) throw new UsageError(`must be one of ${allowed.join(', ')}, not "${text}"`);
    return found;
  };
}

/** Returns a reader that accepts a whole number in a range. */
export function wholeNumber(low: number, high: number = Number.MAX_SAFE_INTEGER): (text: string) => number {
  return (text) => {
    const number = Number(text);
    if (/^\d{1,16}$/.test(text) && number >= low && number <= high) return number;
    throw new UsageError(`must be a whole number from ${low} to ${high}, not "${text}"`);
  };
}

/** The options of every session executor. */
export const SESSION_OPTIONS = {
  socket: {
    value: 'PATH',
    help: "the broker's Unix socket (default: TAY_SOCKET_PATH, else auto-detected)",
    read: anyText,
  },
  concurrency: { value: 'N', help: 'ops at a time, one per session', initial: '4', read: wholeNumber(1, 64) },
  'max-output-bytes': {
    value: 'N',
    help: 'largest single file written or published',
    initial: String(4 * 1024 ** 3),
    read: wholeNumber(1),
  },
  'session-quota-bytes': {
    value: 'N',
    help: 'maximum total size of the files of a session',
    initial: String(32 * 1024 ** 3),
    read: wholeNumber(1),
  },
  'session-max-files': {
    value: 'N',
    help: 'maximum number of files and folders of a session',
    initial: '100000',
    read: wholeNumber(1),
  },
  'source-cache-bytes': {
    value: 'N',
    help: "size of the host's cache of staged objects; 0 turns it off\n(default: 10 GiB, on a pool worker 0)",
    read: wholeNumber(0),
  },
  'op-memory-bytes': {
    value: 'N',
    help: 'memory limit of one op (default: three quarters of the memory up to 4 GiB, and at least half)',
    read: wholeNumber(1),
  },
  'op-processes': {
    value: 'N',
    help: 'maximum number of processes and threads of one op',
    initial: '2048',
    read: wholeNumber(1),
  },
  'state-dir': {
    value: 'DIR',
    help: 'the state directory of the host, whose pauses apply',
    read: anyText,
  },
  priority: {
    value: 'P',
    help: 'CPU priority of its programs: low, lowest',
    initial: 'low',
    read: oneOf('low', 'lowest'),
  },
  'allow-store': {
    value: 'ENTRY',
    help: `an object store without a public address, or with plain http; repeatable:
a name, an address or a range, with :PORT unless it is 443 (:* for any port), and
http:// before it for plain http, e.g. 'http://127.0.0.1:*'`,
    repeatable: true,
    read: parseStoreEntry,
  },
  'ca-file': {
    value: 'FILE',
    help: 'PEM file with an additional CA for object stores',
    read: readCaFile,
  },
  'runtime-id': { value: 'ID', help: 'the name of this executor at the broker', read: anyText },
  'log-level': { value: 'LEVEL', help: LOG_LEVELS.join(', '), initial: 'info', read: oneOf(...LOG_LEVELS) },
} as const satisfies OptionTable;

/** Reads a command line. @throws UsageError. @returns 'help' or 'check' when `--help` or `--check` was asked for */
export function readOptions<T extends OptionTable>(
  table: T,
  argv: readonly string[],
  variables: Readonly<Record<string, string | undefined>> = process.env,
): OptionValues<T> | 'help' | 'check' {
  const given = new Map<string, string[]>();
  const command = new Command().helpOption(false).option('-h, --help').option('--check');
  for (const [name, { isSwitch }] of Object.entries(table)) {
    const collect = (text: string): void => {
      // Reject a value that looks like a flag, because commander takes the next flag as the value if the user forgot
      // one.
      if (/^-./.test(text) && !argv.includes(`--${name}=${text}`)) throw new Error(`--${name} needs a value`);
      given.set(name, [...(given.get(name) ?? []), text]);
    };
    if (isSwitch) command.option(`--${name}`).on(`option:${name}`, () => collect('true'));
    else command.addOption(new Option(`--${name} <value>`).argParser(collect));
  }
  try {
    command.exitOverride().configureOutput({ outputError: () => undefined });
    command.parse(argv, { from: 'user' });
  } catch (error) {
    throw new UsageError((error as Error).message.replace(/^error: /, ''), { cause: error });
  }
  if (command.getOptionValue('help')) return 'help';
  const values: Record<string, unknown> = {};
  for (const [name, spec] of Object.entries(table)) {
    const texts = given.get(name) ?? [variables[spec.variable ?? ''] ?? spec.initial ?? []].flat();
    const read = texts.map((text) => {
      try {
        return spec.read(text);
      } catch (error) {
        throw new UsageError(`--${name} ${(error as Error).message}`, { cause: error });
      }
    });
    values[name] = spec.repeatable ? read : read.at(-1);
  }
  return command.getOptionValue('check') ? 'check' : (values as OptionValues<T>);
}

/** Returns the options section of `--help`. */
export function describeOptions(table: OptionTable): string {
  const command = new Command().helpOption('-h, --help', 'print this help');
  for (const [name, { value, help, initial, isSwitch }] of Object.entries(table)) {
    const option = new Option(isSwitch ? `--${name}` : `--${name} <${value}>`, help.replaceAll('\n', ' '));
    if (initial !== undefined && !isSwitch && !help.includes('(default')) option.default(initial, initial);
    command.addOption(option);
  }
  const text = command.option('--check', 'only check the options, start nothing').helpInformation();
  // Drop commander's usage line, because each executor has its own.
  return text.slice(text.indexOf('Options:'));
}
