/**
 * Reads the TOML file of `reelhost up`. Answers the configuration with absolute paths, or an error that lists every
 * wrong key and the expected value. Relative paths are relative to the file. The file names secrets, but never contains
 * them.
 */
import { dirname } from 'node:path';
import { nearest } from '@reelhost/daemon/nearest';
import { readOwnedFile } from '@reelhost/daemon/owned-file';
import { parseStoreEntry } from '@reelhost/daemon/store-rule';
import { resolveSocketPath } from '@reelhost/sdk';
import { parse, TomlError } from 'smol-toml';
import { z } from 'zod';
import { NO_GUEST } from '../core/guest.js';
import { parseWorkHours } from '../core/work-hours.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { EXECUTOR_NAMES } from '../host/handover.js';
import { expandHome, type HostPaths } from '../host/paths.js';
import { PRESETS } from '../run/presets.js';
import { asMeant } from './typed-text.js';

const LogLevel = z.enum(['trace', 'debug', 'info', 'warn', 'error']);
const Env = z.record(z.string().regex(/^[A-Za-z_][A-Za-z0-9_]*$/, 'is no name of a variable'), z.string());

const Executor = z
  .strictObject({
    name: z.string().regex(/^[a-z0-9][a-z0-9-]{0,62}$/, 'must be lower-case letters, digits and "-"'),
    /** The program and its arguments; the built-in executor of that name if it is missing. */
    command: z.array(z.string().min(1)).min(1).optional(),
    args: z.array(z.string()).default([]),
    /** The number of processes. */
    count: z.int().min(1).max(64).default(1),
    env: Env.default({}),
    pass_env: z.array(z.string()).default([]),
    working_dir: z.string().optional(),
    /** Who may encode on the graphics processor. For our ffmpeg executor only. */
    gpu: z.enum(['off', 'local', 'all']).optional(),
    /** Longest orderly end. Our SDKs need 14 s at most. */
    stop_sec: z.int().min(1).max(3_600).default(15),
  })
  .superRefine(({ name, command, gpu }, context) => {
    if (gpu !== undefined && (command !== undefined || name !== 'ffmpeg')) {
      context.addIssue({ code: 'custom', path: ['gpu'], message: 'belongs to the built-in executor "ffmpeg" only' });
    }
    if (command !== undefined || EXECUTOR_NAMES.includes(name)) return;
    const message = `unknown executor "${name}" (built in: ${EXECUTOR_NAMES.join(', ')}); set command to run your own`;
    context.addIssue({ code: 'custom', path: ['name'], message });
  });

const Watch = z
  .strictObject({
    folder: z.string().min(1),
    out: z.string().min(1),
    preset: z.enum(PRESETS.map(({ name }) => name)).optional(),
    /** Words for ffmpeg, with `{in}` and `{out}`. */
    command: z.array(z.string()).min(1).optional(),
    subfolders: z.boolean().default(false),
    at_once: z.int().min(1).max(64).default(1),
  })
  .refine(({ preset, command }) => (preset === undefined) !== (command === undefined), 'give either preset or command');

const Bridge = z
  .strictObject({
    enabled: z.boolean().default(true),
    gateway: z.url({ protocol: /^wss?$/, error: 'must be a wss:// address' }).optional(),
    insecure_dev: z.boolean().default(false),
    device_id: z.string().min(1).optional(),
    device_key: z.string().min(1).optional(),
    worker_name: z.string().min(1).optional(),
    pool_credential_file: z.string().min(1).optional(),
    slots: z.int().min(1).max(64).optional(),
    /** Job types beyond those of the protocol that this gateway knows. */
    job_types: z.array(z.string().regex(/^[\w.-]{1,100}$/, 'must be letters, digits, "_", "-" and "."')).default([]),
    ca_file: z.string().optional(),
    /** The gateway serves films itself, at an address that is not public. */
    serves_files: z.boolean().default(false),
    drain_limit_sec: z.int().min(1).max(3_600).default(120),
    args: z.array(z.string()).default([]),
  })
  .superRefine((bridge, context) => {
    if (!bridge.enabled) return;
    if (bridge.gateway === undefined) {
      context.addIssue({ code: 'custom', path: ['gateway'], message: 'is missing; it must be a wss:// address' });
    }
    const device = bridge.device_id !== undefined && bridge.device_key !== undefined;
    const pool = bridge.pool_credential_file !== undefined;
    if (device === pool) {
      const message = 'give either device_id and device_key, or pool_credential_file';
      context.addIssue({ code: 'custom', message });
    }
  });

function checkStore(entry: string, context: z.RefinementCtx): void {
  try {
    parseStoreEntry(entry);
  } catch (error) {
    context.addIssue({ code: 'custom', message: (error as Error).message });
  }
}

const Restart = z.strictObject({
  first_pause_ms: z.int().min(10).max(60_000).default(500),
  max_pause_ms: z.int().min(10).max(600_000).default(30_000),
  max_deaths: z.int().min(0).max(1_000).default(10),
  window_sec: z.int().min(1).max(86_400).default(300),
  silent_sec: z.int().min(5).max(86_400).default(30),
});

const WORK_HOURS = 'must be hours such as "Mon-Fri 18:00-08:00", "Sat,Sun" or "22:00-06:00"';
/** How considerate the host is to the person at this computer. */
const Guest = z.strictObject({
  hours: z.array(z.string().refine((text) => parseWorkHours(text) !== null, WORK_HOURS)).default([]),
  away_min: z.int().min(0).max(1_440).default(NO_GUEST.away_min),
  on_battery: z.enum(['work', 'pause']).default(NO_GUEST.on_battery),
  running_work: z.enum(['pause', 'finish']).default(NO_GUEST.running_work),
  priority: z.enum(['lowest', 'low']).default(NO_GUEST.priority),
  stay_awake: z.boolean().default(NO_GUEST.stay_awake),
});

const Broker = z.strictObject({ enabled: z.boolean().default(true), args: z.array(z.string()).default([]) });

/** The format of the file. A file without `version` has format 1. */
const CONFIG_VERSION = 1;

const Config = z.strictObject({
  version: z.int().min(1).optional(),
  state_dir: z.string().optional(),
  socket: z.string().optional(),
  log_level: LogLevel.default('info'),
  /** Object stores without a public address, or with plain http: --allow-store of our executors. */
  allow_stores: z.array(z.string().superRefine(checkStore)).default([]),
  broker: Broker.prefault({}),
  bridge: Bridge.optional(),
  executor: z.array(Executor).default([]),
  watch: z.array(Watch).default([]),
  restart: Restart.prefault({}),
  guest: Guest.prefault({}),
});

/** One `[[executor]]` block. */
export type ExecutorConfig = z.infer<typeof Executor>;

/** The file, checked, with absolute paths and all defaults filled in. */
export type UpConfig = Omit<z.infer<typeof Config>, 'state_dir' | 'socket'> & {
  readonly file: string;
  readonly stateDir: string;
  readonly socket: string;
};

/**
 * Reads and checks the file.
 * @throws CommandError badConfig: not found, no TOML, or wrong keys; the message lists every one of them
 */
export async function readConfig(places: HostPaths): Promise<UpConfig> {
  const { config: file } = places;
  let text: string;
  try {
    // `up` runs the commands in it, so no other user may write to it.
    text = readOwnedFile(file);
  } catch (error) {
    throw new CommandError(ExitCode.badConfig, `${file}: ${whyUnreadable(error as NodeJS.ErrnoException)}`, {
      cause: error,
    });
  }
  return checkConfig(text, places);
}

function whyUnreadable({ code, message }: NodeJS.ErrnoException): string {
  if (code === 'ENOENT') return 'there is no such file; let "reelhost setup" write it, or name one with --config';
  if (code === 'EISDIR') return 'is a folder; name a file with --config';
  if (code === 'EACCES') return 'may not be read by this user; change its owner or mode';
  return message;
}

/** Checks the text of a configuration; see {@link readConfig}. */
export function checkConfig(text: string, places: HostPaths): UpConfig {
  const { config: file } = places;
  let json: Record<string, unknown>;
  try {
    json = parse(asMeant(text));
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    const [first = 'is not TOML'] = error.message.split('\n');
    throw new CommandError(ExitCode.badConfig, `${file}, line ${error.line}, column ${error.column}: ${first}`, {
      cause: error,
    });
  }
  const { version } = json;
  // Checked first: the keys of a newer format would be reported as mistakes.
  if (Number.isInteger(version) && Number(version) > CONFIG_VERSION) {
    const message = `${file} has version ${version}, this release reads version ${CONFIG_VERSION}; update reelhost`;
    throw new CommandError(ExitCode.badConfig, message);
  }
  const parsed = Config.safeParse(json);
  if (!parsed.success) {
    const lines = parsed.error.issues.map((issue) => `  ${describe(issue)}`);
    throw new CommandError(ExitCode.badConfig, `${file} is not right:\n${lines.join('\n')}`);
  }
  const { state_dir, socket, bridge, executor, watch, ...rest } = parsed.data;
  const absolute = (path: string): string => expandHome(path, dirname(file));
  return {
    ...rest,
    file,
    stateDir: state_dir === undefined ? places.stateDir : absolute(state_dir),
    socket: socket === undefined ? places.socket : usableSocket(absolute(socket), file),
    bridge: bridge && {
      ...bridge,
      ...(bridge.device_key !== undefined && { device_key: absolute(bridge.device_key) }),
      ...(bridge.pool_credential_file !== undefined && { pool_credential_file: absolute(bridge.pool_credential_file) }),
      ...(bridge.ca_file !== undefined && { ca_file: absolute(bridge.ca_file) }),
    },
    watch: watch.map((one) => ({ ...one, folder: absolute(one.folder), out: absolute(one.out) })),
    executor: executor.map((one) => ({
      ...one,
      ...(one.working_dir !== undefined && { working_dir: absolute(one.working_dir) }),
    })),
  };
}

function usableSocket(path: string, file: string): string {
  try {
    return resolveSocketPath(path);
  } catch (error) {
    throw new CommandError(ExitCode.badConfig, `${file} is not right:\n  socket: ${(error as Error).message}`, {
      cause: error,
    });
  }
}

/** The keys of a table in the file, or of the file itself. */
function keysOf(table: PropertyKey | undefined): string[] {
  const tables: Readonly<Record<PropertyKey, object>> = {
    bridge: Bridge.shape,
    executor: Executor.shape,
    watch: Watch.shape,
    restart: Restart.shape,
    guest: Guest.shape,
    broker: Broker.shape,
  };
  return Object.keys(table === undefined ? Config.shape : (tables[table] ?? {}));
}

/** "executor[0].count: expected int …". Never the value itself: it might be a secret in the wrong place. */
function describe(issue: z.core.$ZodIssue): string {
  const path = issue.path
    .map((key, at) => (typeof key === 'number' ? `[${key}]` : `${at === 0 ? '' : '.'}${String(key)}`))
    .join('');
  if (issue.code === 'unrecognized_keys') {
    const known = keysOf(issue.path[0]);
    return issue.keys
      .map((key) => {
        const meant = nearest(key, known);
        const question = meant === undefined ? '' : `; did you mean ${meant}?`;
        return `${path === '' ? key : `${path}.${key}`}: there is no such key${question}`;
      })
      .join('\n  ');
  }
  const message = issue.message
    .replace(/^Invalid input: (.*), received undefined$/, 'is missing; $1')
    .replace(/^Invalid input: expected (number|boolean), received string$/, 'must be a $1; leave out the quotes');
  return `${path === '' ? 'the file' : path}: ${message}`;
}
