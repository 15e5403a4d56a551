/**
 * Runs inside a probe container, and prints what it observes as one line of JSON. The first argument lists what the
 * image must have. Without further arguments this is the control container, which opens a listener, connects to it and
 * keeps running. The sandboxed container also receives that listener's address and port. No other address is contacted.
 */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import {
  accessSync,
  constants,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statfsSync,
} from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { networkInterfaces } from 'node:os';
import type { ProbeFacts } from '../core/probe-verdict.js';

const TRY_MS = 3_000;
const LISTEN_MS = 60_000;
const IFF_UP = 1;
const DEVICES = new Set(['null', 'zero', 'full', 'random', 'urandom', 'tty', 'console', 'ptmx']);

// Ignore SIGUSR1, because Node would otherwise open its debugger.
process.on('SIGUSR1', () => undefined);

const text = (path: string): string | undefined => {
  try {
    return readFileSync(path, 'utf8').trim();
  } catch {
    return undefined;
  }
};
const lines = (path: string): string[] => (text(path) ?? '').split('\n').filter((line) => line !== '');
const codeOf = (error: unknown): string => String((error as NodeJS.ErrnoException).code ?? 'failed');

/** Reads a cgroup limit from the first file that exists, so list the cgroup v2 path first. Null means unlimited. */
function limit(...paths: string[]): number | null {
  const found = paths.map(text).find((value) => value !== undefined);
  const number = Number(found);
  // Without a limit the kernel says "max", or a number near 2^63.
  return found === undefined || !(number >= 0 && number < 2 ** 60) ? null : number;
}

function cores(): number | null {
  const [quota, period] = (
    text('/sys/fs/cgroup/cpu.max') ??
    `${text('/sys/fs/cgroup/cpu/cpu.cfs_quota_us')} ${text('/sys/fs/cgroup/cpu/cpu.cfs_period_us')}`
  ).split(' ');
  const share = Number(quota) / Number(period);
  return share > 0 ? share : null;
}

async function listen(): Promise<ProbeFacts['listener']> {
  const own = Object.values(networkInterfaces())
    .flat()
    .find((entry) => entry !== undefined && !entry.internal && !entry.scopeid);
  if (own === undefined) return null;
  const server = createServer((socket) => socket.destroy()).listen(0, own.address);
  await once(server, 'listening');
  // Close the listener after a while, so that this container exits even if the executor that started it was killed.
  setTimeout(() => server.close(), LISTEN_MS);
  return { host: own.address, port: (server.address() as AddressInfo).port };
}

function reach(host: string, port: number): Promise<string> {
  return new Promise((resolve) => {
    const socket = connect({ host, port });
    const done = (end: string): void => {
      socket.destroy();
      resolve(end);
    };
    socket.setTimeout(TRY_MS, () => done('silence'));
    socket.on('connect', () => done('connected')).on('error', (error) => done(codeOf(error)));
  });
}

function attempt(work: () => void): string {
  try {
    work();
    return 'done';
  } catch (error) {
    return codeOf(error);
  }
}

function isDevice(name: string): boolean {
  const stats = lstatSync(`/dev/${name}`);
  return stats.isBlockDevice() || stats.isCharacterDevice();
}

function hasProgram(name: string): boolean {
  return (process.env['PATH'] ?? '').split(':').some((folder) => existsSync(`${folder}/${name}`));
}

const interfaces = lines('/proc/net/dev')
  .slice(2)
  .map((line) => (line.split(':')[0] ?? '').trim())
  // An interface whose flags cannot be read counts as up.
  .map((name) => ({ name, isUp: (Number(text(`/sys/class/net/${name}/flags`) ?? IFF_UP) & IFF_UP) !== 0 }));
const routes = [
  ...lines('/proc/net/route')
    .slice(1)
    .map((line) => line.split(/\s+/)[0] ?? ''),
  ...lines('/proc/net/ipv6_route').map((line) => line.split(/\s+/).at(-1) ?? ''),
];
const [needs = '[]', host, port] = process.argv.slice(1);
const listener = host === undefined ? await listen() : { host, port: Number(port) };
// Do not connect if the sandboxed container has a network. It has then failed the probe already, and on that network
// the listener's address may belong to another host.
const hasFailed = host !== undefined && interfaces.some(({ name, isUp }) => isUp && name !== 'lo');
const dial = listener === null || hasFailed ? 'not tried' : await reach(listener.host, listener.port);
const disk = existsSync('/ws') ? statfsSync('/ws') : { blocks: 0, bsize: 0, files: 0 };
const namespace = spawnSync('unshare', ['--user', '--map-root-user', 'true'], { timeout: TRY_MS });
const facts: ProbeFacts = {
  uid: process.getuid?.() ?? 0,
  gid: process.getgid?.() ?? 0,
  groups: process.getgroups?.() ?? [],
  status: Object.fromEntries(lines('/proc/self/status').map((line) => line.split(/:\s*/, 2) as [string, string])),
  mounts: lines('/proc/self/mountinfo').map((line) => {
    const point = line.split(' ')[4] ?? '';
    const type = line.split(' - ')[1]?.split(' ')[0] ?? '';
    return { point, type, isWritable: attempt(() => accessSync(point, constants.W_OK)) === 'done' };
  }),
  interfaces,
  routes,
  devices: readdirSync('/dev').filter((name) => !DEVICES.has(name) && isDevice(name)),
  memoryBytes: limit('/sys/fs/cgroup/memory.max', '/sys/fs/cgroup/memory/memory.limit_in_bytes'),
  processes: limit('/sys/fs/cgroup/pids.max', '/sys/fs/cgroup/pids/pids.max'),
  cores: cores(),
  workspaceBytes: disk.blocks * disk.bsize,
  workspaceFiles: disk.files,
  writeToRoot: attempt(() => mkdirSync('/written')),
  userNamespace: namespace.error !== undefined ? 'not tried' : namespace.status === 0 ? 'made' : 'refused',
  missing: [
    ...(JSON.parse(needs) as string[]).filter((name) => !(name.startsWith('/') ? existsSync(name) : hasProgram(name))),
    ...(attempt(() => mkdirSync('/tmp/reelhost')) === 'done' ? [] : ['a folder /tmp with mode 1777']),
  ],
  listener,
  dial,
};
process.stdout.write(`${JSON.stringify(facts)}\n`);
