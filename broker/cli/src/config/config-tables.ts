/** Defines the keys, defaults and ranges of the configuration file. See docs/reference/configuration.md. */
import { parseStoreEntry } from '@reelhost/daemon/net/store-rule';
import { z } from 'zod';
import { NO_GUEST } from '../core/guest.js';
import { parseWorkHours } from '../core/work-hours.js';
import { BencherTable } from './bencher-table.js';
import { checkOffers } from './fleet-keys.js';
import { checkModel, ModelTable } from './model-table.js';
import { NotifyTable } from './notify-table.js';
import { Queues } from './queue-table.js';
import { Resources } from './resource-table.js';
import { Commands, checkReferences, Executor, Task, Watch } from './work-tables.js';

const LogLevel = z.enum(['trace', 'debug', 'info', 'warn', 'error']);

const Bridge = z
  .strictObject({
    enabled: z.boolean().default(true),
    gateway: z.url({ protocol: /^wss?$/, error: 'must be a wss:// address' }).optional(),
    /**
     * The address of the ReelBolt platform that paired this host, as opposed to its gateway. `leave` removes the device
     * there.
     */
    platform_url: z.url({ protocol: /^https?$/, error: 'must be an https:// address' }).optional(),
    insecure_dev: z.boolean().default(false),
    device_id: z.string().min(1).optional(),
    device_key: z.string().min(1).optional(),
    worker_name: z.string().min(1).optional(),
    pool_credential_file: z.string().min(1).optional(),
    slots: z.int().min(1).max(64).optional(),
    /** Additional job types that this gateway knows, besides those that the protocol defines. */
    job_types: z.array(z.string().regex(/^[\w.-]{1,100}$/, 'must be letters, digits, "_", "-" and "."')).default([]),
    /** The owner's free-form labels, which jobs can require of a host. */
    labels: z.array(z.string().min(1)).default([]),
    ca_file: z.string().optional(),
    /** Whether jobs may use the gateway as an https object store, even if its address is private. */
    serves_files: z.boolean().default(false),
    /** Whether `idle_stop_sec` stops idle executors even though the host works for a gateway. */
    standby: z.boolean().default(false),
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
/** The `[guest]` table, whose rules make the host yield to the person who uses this computer. */
const Guest = z.strictObject({
  hours: z.array(z.string().refine((text) => parseWorkHours(text) !== null, WORK_HOURS)).default([]),
  away_min: z.int().min(0).max(1_440).default(NO_GUEST.away_min),
  on_battery: z.enum(['work', 'pause']).default(NO_GUEST.on_battery),
  running_work: z.enum(['pause', 'finish']).default(NO_GUEST.running_work),
  priority: z.enum(['lowest', 'low']).default(NO_GUEST.priority),
  stay_awake: z.boolean().default(NO_GUEST.stay_awake),
});

/** The `[cache]` table, which limits the source cache's size. Without `max_gib`, the executors use their default. */
const Cache = z.strictObject({ max_gib: z.number().min(0).max(1_000_000).optional() });

const Broker = z.strictObject({ enabled: z.boolean().default(true), args: z.array(z.string()).default([]) });

/** The newest version of the file's format that this release reads. A file without `version` has version 1. */
export const CONFIG_VERSION = 1;

export const Config = z
  .strictObject({
    version: z.int().min(1).optional(),
    state_dir: z.string().optional(),
    socket: z.string().optional(),
    log_level: LogLevel.default('info'),
    /** Object stores that may have a private address or use plain http. Our executors get them as `--allow-store`. */
    allow_stores: z.array(z.string().superRefine(checkStore)).default([]),
    /** Built-in executors and tasks stop after this long without work. Without it, or with 0, `up` keeps them running. */
    idle_stop_sec: z.int().min(0).max(86_400).optional(),
    broker: Broker.prefault({}),
    bridge: Bridge.optional(),
    bencher: BencherTable.optional(),
    model: ModelTable.optional(),
    executor: z.array(Executor).default([]),
    resources: Resources.default({}),
    queues: Queues.default({}),
    task: z.array(Task).default([]),
    commands: Commands.prefault({}),
    watch: z.array(Watch).default([]),
    restart: Restart.prefault({}),
    guest: Guest.prefault({}),
    cache: Cache.optional(),
    notify: NotifyTable.optional(),
  })
  .refine(({ broker, queues }) => broker.enabled || Object.keys(queues).length === 0, {
    path: ['broker', 'enabled'],
    error: 'must be true for [queues]: the broker enforces it',
    when: ({ issues }) => issues.length === 0,
  })
  .superRefine(checkModel, { when: ({ issues }) => issues.length === 0 })
  .superRefine(checkOffers, { when: ({ issues }) => issues.length === 0 })
  .superRefine(checkReferences, { when: ({ issues }) => issues.length === 0 });

const TABLES: Readonly<Record<PropertyKey, { readonly shape: object }>> = {
  bridge: Bridge,
  bencher: BencherTable,
  model: ModelTable,
  executor: Executor,
  task: Task,
  commands: Commands,
  watch: Watch,
  restart: Restart,
  guest: Guest,
  cache: Cache,
  notify: NotifyTable,
  broker: Broker,
};

/** Returns the keys that a table may have, or the file's top-level keys if `table` is undefined. */
export function keysOf(table: PropertyKey | undefined): string[] {
  return Object.keys(table === undefined ? Config.shape : (TABLES[table]?.shape ?? {}));
}
