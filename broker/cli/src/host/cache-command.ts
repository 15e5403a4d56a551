/** Implements `reelhost cache clear`, which empties the source cache. It needs no host, and disturbs no running job. */
import { SourceCacheFolder } from '@reelhost/daemon/cache/source-cache';
import { type PathOptions, runningHost } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { count, formatBytes } from '../terminal/amounts.js';
import { print, printJson, printNotice } from '../terminal/terminal.js';

export function clearCache(options: PathOptions & { json?: boolean }): number {
  const { stateDir, hint } = runningHost(options);
  const removed = emptySourceCache(stateDir);
  if (hint !== null) printNotice(hint);
  if (options.json === true) printJson({ schema: 'reelhost.cache-clear/1', ...removed });
  else if (removed.bytes === 0) print(`The source cache is empty: ${removed.folder}`);
  else print(`Removed ${count(removed.objects, 'source')} (${formatBytes(removed.bytes)}) from ${removed.folder}`);
  return ExitCode.done;
}

/** Empties the cache, and returns how much it held. @throws CommandError if something cannot be removed */
export function emptySourceCache(stateDir: string): { folder: string; objects: number; bytes: number } {
  const cache = new SourceCacheFolder(stateDir);
  try {
    return { folder: cache.path, ...cache.empty() };
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException;
    const message = `cannot empty ${cache.path} (${code}); as the host's user, run: reelhost cache clear`;
    throw new CommandError(ExitCode.unexpected, message, { cause });
  }
}
