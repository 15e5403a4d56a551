/** Declares the command-line options of the benchmark executor. */
import {
  anyText,
  type OptionTable,
  type OptionValues,
  SESSION_OPTIONS,
  UsageError,
  wholeNumber,
} from '@reelhost/session-ops/options';
import { parseCpuList } from './cpus.js';

const SWITCH = { value: '', isSwitch: true, initial: 'false', read: (text: string) => text === 'true' } as const;

export const OPTIONS = {
  'allow-network': {
    ...SWITCH,
    help: "give a job that asks for it the engine's default network, which reaches your LAN",
  },
  'allow-container-sandbox': {
    ...SWITCH,
    help: 'run a job that asks for Firecracker in a container, which shares the kernel',
  },
  'allow-perf-events': { ...SWITCH, help: 'allow perf_event_open, within the limits of kernel.perf_event_paranoid' },
  'allow-io-uring': { ...SWITCH, help: 'allow io_uring, which exposes much more of the kernel' },
  socket: SESSION_OPTIONS.socket,
  engine: {
    value: 'SOCKET',
    help: 'the socket of Docker or Podman (default: DOCKER_HOST, else auto-detected)',
    variable: 'DOCKER_HOST',
    read: anyText,
  },
  'allow-registry': {
    value: 'URL',
    help: 'a registry to pull from, or a host that it redirects to; repeatable',
    repeatable: true,
    read: parseRegistry,
  },
  cpus: {
    value: 'LIST',
    help: 'the CPUs that jobs may be pinned to, such as 2-5,7 (default: all)',
    read: parseCpuList,
  },
  'max-processes': {
    value: 'N',
    help: 'maximum number of processes and threads of a job',
    initial: '4096',
    read: wholeNumber(16),
  },
  'image-cache': {
    value: 'NAME',
    help: 'the name of the cached images in the engine',
    initial: 'reelhost-cache',
    read: parseCacheName,
  },
  'image-cache-bytes': {
    value: 'N',
    help: 'maximum total size of the cached images',
    initial: String(20 * 1024 ** 3),
    read: wholeNumber(1),
  },
  'ca-file': { ...SESSION_OPTIONS['ca-file'], help: 'PEM file with one more CA for registries' },
  'runtime-id': SESSION_OPTIONS['runtime-id'],
  'log-level': SESSION_OPTIONS['log-level'],
  // The following options are accepted and ignored, because `reelhost up` passes them to every built-in executor.
  'state-dir': { value: 'DIR', help: 'ignored: a pause lets a running benchmark finish', read: anyText },
  priority: { value: 'P', help: 'ignored: a benchmark runs at normal priority', read: anyText },
  concurrency: { value: 'N', help: 'ignored: one job runs at a time', read: anyText },
} as const satisfies OptionTable;

export type Options = OptionValues<typeof OPTIONS>;

function parseRegistry(text: string): URL {
  const full = text.includes('://') ? text : `https://${text}`;
  if (/^https?:/i.test(full) && URL.canParse(full) && !full.includes('*')) return new URL(new URL(full).origin);
  throw new UsageError('is a URL such as https://registry.example or http://127.0.0.1:6610');
}

function parseCacheName(text: string): string {
  if (/^[a-z0-9][a-z0-9-]{0,62}$/.test(text) && !text.endsWith('-')) return text;
  throw new UsageError(`is a name of lower-case letters, digits and dashes, not "${text}"`);
}
