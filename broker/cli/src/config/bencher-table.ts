/** Defines the `[bencher]` table, and derives the arguments of its bridge and of the benchmark executor. */
import { z } from 'zod';

const CLOUD_API = 'https://api.bencher.dev';
const CLOUD_REGISTRY = 'https://registry.bencher.dev';

const HttpUrl = z
  .url({ protocol: /^https?$/, error: 'must be an https:// or http:// URL', abort: true })
  // Reject credentials in the URL, because it is passed on command lines, which other users can read.
  .refine((text) => new URL(text).username + new URL(text).password === '', 'must not contain a user name or password');

/**
 * A string that must not contain a runner's secret key. A key that was pasted into the wrong setting would leak,
 * because settings appear in command lines, errors and `status`.
 */
const NoKey = z
  .string()
  .min(1)
  .refine(
    (text) => !/bencher_runner_[A-Za-z0-9]{30}/.test(text),
    'must not be the key itself; save that in a key file, or set BENCHER_RUNNER_KEY',
  );

/**
 * The `[bencher]` table. The bridge and the executor validate the values, and supply the defaults of the optional keys.
 */
export const BencherTable = z.strictObject({
  enabled: z.boolean().default(true),
  host: HttpUrl.prefault(() => process.env['BENCHER_HOST'] || CLOUD_API),
  runner: NoKey.optional(),
  key_file: NoKey.optional(),
  ca_file: NoKey.optional(),
  insecure_http: z.boolean().default(false),
  claim_while_busy: z.boolean().optional(),
  poll_timeout: z.int().optional(),
  max_message_bytes: z.int().optional(),
  max_wait_sec: z.int().optional(),
  drain_limit_sec: z.int().min(1).max(3_600).default(120),
  allow_registries: z.array(HttpUrl).default([]),
  allow_network: z.boolean().default(false),
  allow_container_sandbox: z.boolean().default(false),
  allow_perf_events: z.boolean().optional(),
  allow_io_uring: z.boolean().optional(),
  engine: z.string().min(1).optional(),
  cpus: z.string().min(1).optional(),
  image_cache_bytes: z.int().optional(),
  max_processes: z.int().optional(),
});

export type BencherConfig = z.infer<typeof BencherTable>;

export function withAbsolutePaths(table: BencherConfig, absolute: (path: string) => string): BencherConfig {
  return {
    ...table,
    ...(table.key_file !== undefined && { key_file: absolute(table.key_file) }),
    ...(table.ca_file !== undefined && { ca_file: absolute(table.ca_file) }),
    // Expand only `~/`. Any other relative `engine` path is relative to the executor's working directory.
    ...(table.engine?.startsWith('~/') && { engine: absolute(table.engine) }),
  };
}

export function bencherBridgeFlags(table: BencherConfig): string[] {
  return [
    ...['--protocol', 'bencher'],
    ...flagsOf(table, ['host', 'runner', 'key_file', 'ca_file', 'insecure_http']),
    ...flagsOf(table, ['claim_while_busy', 'poll_timeout', 'max_message_bytes', 'max_wait_sec', 'drain_limit_sec']),
  ];
}

export function bencherExecutor(table: BencherConfig): { name: string; args: string[] } {
  const { origin } = new URL(table.host);
  const registries = [origin, ...(origin === CLOUD_API ? [CLOUD_REGISTRY] : []), ...table.allow_registries];
  return {
    name: 'benchmark',
    args: [
      ...registries.flatMap((url) => ['--allow-registry', url]),
      ...flagsOf(table, ['allow_network', 'allow_container_sandbox', 'allow_perf_events', 'allow_io_uring', 'ca_file']),
      ...flagsOf(table, ['engine', 'cpus', 'image_cache_bytes', 'max_processes']),
    ],
  };
}

function flagsOf(table: BencherConfig, keys: readonly (keyof BencherConfig)[]): string[] {
  return keys.flatMap((key) => {
    const value = table[key];
    const flag = `--${key.replaceAll('_', '-')}`;
    if (value === undefined || value === false) return [];
    return value === true ? [flag] : [flag, String(value)];
  });
}
