/**
 * The free space of a file system. `statfs` alone misleads in three ways: its unit is `frsize`, which older Node
 * versions hide; Btrfs omits data that is still in the page cache; and Btrfs and XFS report removed files late.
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
import { statfs } from 'node:fs/promises';
import { basename } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

export interface DiskSpace {
  /** What this user can still write. */
  readonly freeBytes: number;
  /** 0 on some network file systems. */
  readonly totalBytes: number;
  readonly isXfs: boolean;
}

const BTRFS = 0x9123_683e;
const XFS = 0x5846_5342;
/** Also virtiofs. */
const FUSE = 0x6573_5546;

/** Btrfs commits by itself after this time. */
const COMMIT_TIMEOUT_MS = 30_000;
/** XFS frees blocks in a background task, which `statfs` starts. No call waits for it. */
const XFS_FREE_MS = 250;
const STAT_TIMEOUT_MS = 5_000;

/** By device number. Each costs a process or several files to find. */
const fuseUnits = new Map<number, number>();
const btrfsCounters = new Map<number, string | undefined>();

/** @throws the error of the file system */
export async function diskSpace(path: string): Promise<DiskSpace> {
  return spaceOf(path, await statfs(path));
}

/** The blocking form of {@link diskSpace}. */
export function diskSpaceSync(path: string): DiskSpace {
  return spaceOf(path, statfsSync(path));
}

/**
 * Waits until the space of removed files counts as free. It never throws. On Btrfs it flushes the whole file system.
 * @returns false if this file system has no such delay
 */
export async function settleDisk(path: string): Promise<boolean> {
  const type = await statfs(path).then(typeOf, () => undefined);
  if (type === XFS) await sleep(XFS_FREE_MS);
  else if (type === BTRFS) {
    const options = { env: systemPath(), timeout: COMMIT_TIMEOUT_MS };
    await new Promise((resolve) => execFile('sync', ['-f', '--', path], options, resolve)).catch(() => undefined);
  }
  return type === XFS || type === BTRFS;
}

function spaceOf(path: string, stats: StatsFs & { frsize?: number }): DiskSpace {
  const type = typeOf(stats);
  const unit = stats.frsize || (type === FUSE ? fuseUnit(path, stats.bsize) : stats.bsize);
  const freeBytes = Math.max(0, stats.bavail * unit - (type === BTRFS ? btrfsUnwrittenBytes(path) : 0));
  return { freeBytes, totalBytes: stats.blocks * unit, isXfs: type === XFS };
}

function typeOf({ type }: StatsFs): number {
  return type >>> 0;
}

function systemPath(): NodeJS.ProcessEnv {
  return { PATH: `/usr/bin:/bin:${process.env['PATH'] ?? ''}` };
}

/** virtiofs has a `bsize` of 1 MiB, and counts blocks of 4 KiB. */
function fuseUnit(path: string, bsize: number): number {
  const { dev } = statSync(path);
  if (!fuseUnits.has(dev)) {
    try {
      const options = { env: systemPath(), timeout: STAT_TIMEOUT_MS, stdio: 'pipe' } as const;
      fuseUnits.set(dev, Number(execFileSync('stat', ['-f', '-c', '%S', '--', path], options).toString()));
    } catch {
      fuseUnits.set(dev, 0);
    }
  }
  return fuseUnits.get(dev) || bsize;
}

/** 0 where sysfs does not tell, as in some containers. */
function btrfsUnwrittenBytes(path: string): number {
  let dev = 0;
  try {
    dev = statSync(path).dev;
    if (!btrfsCounters.has(dev)) btrfsCounters.set(dev, findBtrfsCounters(path));
    const counters = btrfsCounters.get(dev);
    if (counters === undefined) return 0;
    const read = (name: string): number => Number(readFileSync(`${counters}/${name}`, 'latin1'));
    // Data moves from `may_use` to `reserved` to what statfs counts. Reading backwards counts nothing twice.
    return read('bytes_reserved') + read('bytes_may_use');
  } catch {
    // The device number may belong to another file system by now.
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
