/** Describes the source cache for `status`. Its size is read from the disk, so it shows on a stopped host too. */
import { SourceCacheFolder } from '@reelhost/daemon/cache/source-cache';
import type { BrokerStatus } from '../client/health/broker-status.js';
import type { Trouble } from '../client/health/trouble.js';
import { numberOf } from '../core/json-fields.js';
import { count, formatBytes } from '../terminal/amounts.js';
import type { Colors } from '../terminal/terminal.js';

export interface SourceCacheStatus {
  readonly folder: string;
  /** The number of cached sources. */
  readonly objects: number;
  readonly bytes: number;
  /** The cache's size limit, which is 0 if it is off. Null while no connected executor has a cache. */
  readonly limitBytes: number | null;
  /** Why the cache's folder cannot be used. */
  readonly problem: string | null;
}

export function readSourceCache(stateDir: string, { executors }: BrokerStatus): SourceCacheStatus {
  const cache = new SourceCacheFolder(stateDir);
  const limits = executors
    .flatMap(({ tasks }) => Object.values(tasks))
    .flatMap(({ attributes: { sourceCache } }) =>
      sourceCache === 'default' ? cache.defaultLimitBytes() : (numberOf(sourceCache) ?? []),
    );
  const limitBytes = limits.length === 0 ? null : Math.max(...limits);
  return { folder: cache.path, ...cache.usage(), limitBytes, problem: cache.problem() };
}

/** Reports an unusable cache. That is only a warning, because jobs run without the cache. */
export function sourceCacheWarnings({ folder, limitBytes, problem }: SourceCacheStatus): (Trouble & { fix: string })[] {
  if (problem === null || limitBytes === 0) return [];
  const message = `${folder} ${problem}, so every job downloads its sources again`;
  return [{ code: 'cache_unusable', message, fix: "remove it, or make it a folder that the host's user can write" }];
}

/**
 * Formats the cache's line. A host without a gateway stages nothing, so it gets the line only if its cache has data.
 */
export function sourceCacheLines(cache: SourceCacheStatus, hasGateway: boolean, colors: Colors): string[] {
  const { objects, bytes, limitBytes } = cache;
  if (bytes === 0 && (!hasGateway || limitBytes === null)) return [];
  const held = `${count(objects, 'source')}, ${formatBytes(bytes)}`;
  const off = bytes === 0 ? 'off' : `off, but holds ${held}`;
  const text = limitBytes === 0 ? off : `${held}${limitBytes === null ? '' : ` of ${formatBytes(limitBytes)}`}`;
  return ['', `${colors.bold('cache')}     ${text}${bytes === 0 ? '' : colors.dim(' (reelhost cache clear)')}`];
}
