/**
 * Measures the free space of a file system. `statfs` alone misleads in three ways: its unit is `frsize`, which older
 * Node versions hide; Btrfs omits data that is still in the page cache; and Btrfs and XFS report removed files late.
 */
import { execFile, execFileSync } from 'node:child_process';
import {
  closeSync,
  existsSync,
  openSync,
  readdirSync,
  readFileSync,
  realpathSync,
  type StatsFs,
  statfsSync,
  statSync,
} from 'node:fs';
import { stat, statfs } from 'node:fs/promises';
import { basename } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { systemPath } from './system-folders.js';

export interface DiskSpace {
  /** What this user can still write. */
  readonly freeBytes: number;
  /** 0 on some network file systems. */
  readonly totalBytes: number;
  readonly isXfs: boolean;
}

type Stats = StatsFs & { frsize?: number };

const BTRFS = 0x9123_683e;
const XFS = 0x5846_5342;
/** The `statfs` type of FUSE file systems, including virtiofs. */
const FUSE = 0x6573_5546;

/** How long to wait for `sync` on Btrfs. After this time Btrfs starts a commit by itself. */
const COMMIT_TIMEOUT_MS = 30_000;
/**
 * How long to wait for XFS to free the blocks of removed files. The delay is fixed, because `statfs` starts that work
 * in the background, and no system call waits for its end.
 */
const XFS_FREE_MS = 250;
const STAT_TIMEOUT_MS = 5_000;
const STAT_UNIT = ['-f', '-c', '%S', '--'];

/**
 * Caches of FUSE block sizes and of the sysfs folders with Btrfs's counters, by device number. Finding either value
 * costs a process or several file reads.
 */
const fuseUnits = new Map<number, number>();
const btrfsCounters = new Map<number, string | undefined>();

/** @throws the error of the file system */
export async function diskSpace(path: string): Promise<DiskSpace> {
  const stats = await statfs(path);
  return spaceOf(path, hidesUnit(stats) ? { ...stats, frsize: await fuseUnit(path) } : stats);
}

/** The blocking form of {@link diskSpace}. */
export function diskSpaceSync(path: string): DiskSpace {
  const stats = statfsSync(path);
  return spaceOf(path, hidesUnit(stats) ? { ...stats, frsize: fuseUnitSync(path) } : stats);
}

/**
 * Waits until the space of removed files counts as free. It never throws. On Btrfs it flushes the whole file system.
 * @returns false if this file system has no such delay
 */
export async function settleDisk(path: string): Promise<boolean> {
  const type = await statfs(path).then(typeOf, () => undefined);
  if (type === XFS) await sleep(XFS_FREE_MS);
  else if (type === BTRFS) await runTool('sync', ['-f', '--', path], COMMIT_TIMEOUT_MS);
  return type === XFS || type === BTRFS;
}

function spaceOf(path: string, stats: Stats): DiskSpace {
  const type = typeOf(stats);
  const unit = stats.frsize || stats.bsize;
  const freeBytes = Math.max(0, stats.bavail * unit - (type === BTRFS ? btrfsUnwrittenBytes(path) : 0));
  return { freeBytes, totalBytes: stats.blocks * unit, isXfs: type === XFS };
}

function typeOf({ type }: StatsFs): number {
  return type >>> 0;
}

/**
 * Returns a tool's output, or '' after a failure. The time limit is an `AbortSignal`, because with the option `timeout`
 * Node would keep waiting for a process that hangs in the kernel.
 */
async function runTool(program: string, args: string[], timeoutMs: number): Promise<string> {
  try {
    const options = { env: { PATH: systemPath() }, signal: AbortSignal.timeout(timeoutMs) };
    return (await promisify(execFile)(program, args, options)).stdout;
  } catch {
    return '';
  }
}

/**
 * Whether `stats` may lack the size of the blocks that it counts, because it has no `frsize` and comes from FUSE. For
 * example, virtiofs has a `bsize` of 1 MiB, but counts blocks of 4 KiB.
 */
function hidesUnit(stats: Stats): boolean {
  return !stats.frsize && typeOf(stats) === FUSE;
}

/**
 * Returns a FUSE mount's block size, or 0 if it is unknown. A FUSE server may be slow or hang, so nothing here blocks.
 */
async function fuseUnit(path: string): Promise<number> {
  const { dev } = await stat(path);
  if (!fuseUnits.has(dev)) fuseUnits.set(dev, Number(await runTool('stat', [...STAT_UNIT, path], STAT_TIMEOUT_MS)));
  return fuseUnits.get(dev) ?? 0;
}

function fuseUnitSync(path: string): number {
  const { dev } = statSync(path);
  if (!fuseUnits.has(dev)) {
    try {
      const options = { env: { PATH: systemPath() }, timeout: STAT_TIMEOUT_MS, stdio: 'pipe' } as const;
      fuseUnits.set(dev, Number(execFileSync('stat', [...STAT_UNIT, path], options).toString()));
    } catch {
      fuseUnits.set(dev, 0);
    }
  }
  return fuseUnits.get(dev) ?? 0;
}

/** Returns the bytes that Btrfs has yet to write, or 0 where sysfs does not show them, as in some containers. */
function btrfsUnwrittenBytes(path: string): number {
  let dev = 0;
  try {
    dev = statSync(path).dev;
    if (!btrfsCounters.has(dev)) btrfsCounters.set(dev, findBtrfsCounters(path));
    const counters = btrfsCounters.get(dev);
    if (counters === undefined) return 0;
    const read = (name: string): number => Number(readFileSync(`${counters}/${name}`, 'latin1'));
    // Btrfs moves data from `bytes_may_use` to `bytes_reserved`, and then to what `statfs` counts. Reading the counters
    // in the opposite order counts no data twice.
    return read('bytes_reserved') + read('bytes_may_use');
  } catch {
    // Forget the cached folder, because the device number may belong to another file system by now.
    btrfsCounters.delete(dev);
    return 0;
  }
}

function findBtrfsCounters(path: string): string | undefined {
  const file = openSync(path, 'r');
  try {
    const mountId = /^mnt_id:\s*(\d+)/m.exec(readFileSync(`/proc/self/fdinfo/${file}`, 'latin1'))?.[1];
    const mounts = readFileSync('/proc/self/mountinfo', 'utf8').split('\n');
    const source = mounts
      .find((line) => line.startsWith(`${mountId} `))
      ?.split(' - ')[1]
      ?.split(' ')[1];
    if (source === undefined || !existsSync('/sys/fs/btrfs')) return undefined;
    const device = basename(existsSync(source) ? realpathSync(source) : source);
    const id = readdirSync('/sys/fs/btrfs').find((each) => existsSync(`/sys/fs/btrfs/${each}/devices/${device}`));
    return id && `/sys/fs/btrfs/${id}/allocation/data`;
  } finally {
    closeSync(file);
  }
}
