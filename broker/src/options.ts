/** Parses the command line of the broker. `--limit NAME=VALUE` takes units, and `--limits` prints a table. */
import { LOG_LEVELS, type LogLevel } from '@reelhost/daemon/log/daemon-log';
import { nearest } from '@reelhost/daemon/nearest';
import { usageOutput } from '@reelhost/daemon/process/usage-text';
import { Command, CommanderError, InvalidArgumentError, Option } from 'commander';
import {
  LIMIT_KEYS,
  LIMITS,
  type LimitKey,
  type LimitRow,
  limitName,
  type Settings,
  settingsOf,
} from './core/index.js';
import type { Durability } from './journal/journal.js';

export interface BrokerOptions {
  readonly socket?: string;
  readonly socketMode: number;
  readonly stateDir: string;
  /** The path of the policy file. */
  readonly policy?: string;
  readonly durability: Durability;
  readonly logLevel: LogLevel;
  /** Only say whether a broker could start with these options. */
  readonly check: boolean;
  /**
   * Runs a temporary broker, which serves one command while no host runs. It accepts no work, applies none of the
   * host's limits, and is killed when a host starts. See state/borrowers.ts.
   */
  readonly borrow?: boolean;
  readonly settings: Settings;
}

interface Flags extends Omit<BrokerOptions, 'socketMode' | 'settings'> {
  readonly socketMode: string;
  readonly queue?: Readonly<Record<string, number>>;
}

function queueLimit(text: string, before: Readonly<Record<string, number>> = {}): Record<string, number> {
  const at = text.lastIndexOf('=');
  if (at < 1) throw new InvalidArgumentError('must be NAME=NUMBER');
  return { ...before, [text.slice(0, at)]: readValue('queueConcurrency', text.slice(at + 1)) };
}

/** The limits that have a flag of their own as well. */
const FLAGS: readonly (readonly [flag: string, key: LimitKey])[] = [
  ['--max-connections <n>', 'maxConnections'],
  ['--queue-concurrency <n>', 'queueConcurrency'],
  ['--retain-hours <n>', 'retainHours'],
  ['--retain-jobs <n>', 'retainJobs'],
  ['--retain-mib <n>', 'retainMib'],
];

/** Parses the arguments after node and script. After printing help or a usage error, returns an exit code instead. */
export function parseOptions(argv: readonly string[]): BrokerOptions | number {
  if (argv.includes('--limits')) {
    process.stdout.write(limitsTable());
    return 0;
  }
  // `--limit` and the flags for single limits write to the same place. The last one counts.
  let named: NamedLimits = {};
  const command = new Command('reelhost broker')
    .description(
      'The per-host daemon: owns the socket and the journal, hands jobs to executors. Runs until SIGTERM or SIGINT.',
    )
    .addOption(new Option('--socket <path>', 'socket path (default: TAY_SOCKET_PATH, else auto-detected)'))
    .addOption(new Option('--socket-mode <mode>', 'mode of the socket').choices(['0600', '0660']).default('0600'))
    .requiredOption('--state-dir <dir>', 'directory for the journal and sessions; created if missing')
    .addOption(
      new Option('--durability <level>', 'full: survives a power cut; normal: survives a crash')
        .choices(['full', 'normal'])
        .default('full'),
    )
    .addOption(new Option('--log-level <level>', 'minimum log level').choices([...LOG_LEVELS]).default('info'));
  for (const [flag, key] of FLAGS) {
    const { meaning, value } = LIMITS[key];
    command.option(flag, `${meaning} (default: ${value})`, (text: string) => {
      named = { ...named, [key]: readValue(key, text) };
    });
  }
  command
    .option('--policy <file>', 'JSON file with resources and rules for tasks and executors')
    .option('--queue <name=n>', 'queue concurrency of one queue; may be repeated', queueLimit)
    .option('--limit <name=value>', 'sets one of the limits that --limits shows; may be repeated', (text: string) => {
      named = readLimit(text, named);
    })
    .option('--check', 'validate options and paths, then exit', false)
    .addOption(new Option('--borrow').hideHelp())
    .option('--limits', 'print the names, defaults and ranges of all limits, then exit')
    .addHelpText('after', '\nLimits take units: --limit max_frame_bytes=2MiB --limit hello_timeout_ms=5s')
    .allowExcessArguments(false)
    .configureOutput(usageOutput('broker'))
    .exitOverride();
  try {
    command.parse(argv, { from: 'user' });
    const { queue, socketMode, ...flags } = command.opts<Flags>();
    const settings = settingsOf(flags.borrow ? FORGETS_NOTHING : named, queue);
    if (typeof settings === 'string') return command.error(`error: limits contradict each other: ${settings}`);
    return { ...flags, socketMode: Number.parseInt(socketMode, 8), settings };
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : 2;
    throw error;
  }
}

type NamedLimits = Partial<Record<LimitKey, number>>;

/** The limits of a temporary broker. It does not know the host's limits, so it uses the maximum retention. */
const FORGETS_NOTHING: NamedLimits = {
  retainHours: LIMITS.retainHours.max,
  retainJobs: LIMITS.retainJobs.max,
  retainMib: LIMITS.retainMib.max,
  endedSchedules: LIMITS.endedSchedules.max,
  maxLostSessions: LIMITS.maxLostSessions.max,
  sessionResults: LIMITS.sessionResults.max,
};

const SUFFIXES: Readonly<Record<LimitRow['unit'], Readonly<Record<string, number>>>> = {
  bytes: { '': 1, b: 1, kib: 1024, mib: 1_048_576, gib: 1_073_741_824 },
  ms: { '': 1, ms: 1, s: 1000, min: 60_000, h: 3_600_000, d: 86_400_000 },
  hours: { '': 1, h: 1, d: 24 },
  MiB: { '': 1, mib: 1, gib: 1024 },
  count: { '': 1 },
};

/**
 * Parses `NAME=VALUE`, and returns `named` with that limit added.
 * @throws InvalidArgumentError if the name or the value is invalid
 */
function readLimit(text: string, named: NamedLimits): NamedLimits {
  const at = text.indexOf('=');
  if (at < 1) throw new InvalidArgumentError('must be NAME=VALUE; --limits shows all names');
  const name = text.slice(0, at);
  const wanted = name.replaceAll('-', '_');
  const key = LIMIT_KEYS.get(wanted);
  if (key === undefined) {
    const suggestion = nearest(wanted.toLowerCase(), [...LIMIT_KEYS.keys()]);
    const hint = suggestion === undefined ? '' : `did you mean ${suggestion}? `;
    throw new InvalidArgumentError(`there is no limit ${name}; ${hint}--limits shows all`);
  }
  return { ...named, [key]: readValue(key, text.slice(at + 1)) };
}

/** Reads the value of a limit. @throws InvalidArgumentError which names the limit and its range */
function readValue(key: LimitKey, text: string): number {
  const { unit, min, max } = LIMITS[key];
  const [, digits, suffix] = /^(\d[\d_]*)\s*([a-z]*)$/i.exec(text.trim()) ?? [];
  const factor = new Map(Object.entries(SUFFIXES[unit])).get(suffix?.toLowerCase() ?? '');
  const value = Number((digits ?? '').replaceAll('_', '')) * (factor ?? Number.NaN);
  if (digits !== undefined && value >= min && value <= max) return value;
  const suffixes = Object.keys(SUFFIXES[unit]).filter((each) => each !== '');
  const units = suffixes.length === 0 ? '' : `, in ${unit} or with ${suffixes.join(', ')}`;
  throw new InvalidArgumentError(`${limitName(key)} must be a whole number in ${min}..${max}${units}`);
}

/** Formats the table that `--limits` prints, with each limit's name, default, range, unit and meaning. */
function limitsTable(): string {
  const line = (name: string, value: string, range: string, unit: string, bounds: string): string =>
    `${name.padEnd(26)}  ${value.padEnd(9)}  ${range.padEnd(21)}  ${unit.padEnd(5)}  ${bounds}\n`;
  const rows = [...LIMIT_KEYS].map(([name, key]) => {
    const { value, min, max, unit, meaning }: LimitRow = LIMITS[key];
    return line(name, String(value), `${min}..${max}`, unit === 'count' ? '' : unit, meaning.replaceAll('`', ''));
  });
  return line('limit', 'default', 'range', 'unit', 'bounds') + rows.join('');
}
