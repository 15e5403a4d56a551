/** Recognises the Windows Subsystem for Linux. */
import { existsSync } from 'node:fs';
import { release } from 'node:os';

/**
 * Also checks the kernel, because a service does not get `WSL_DISTRO_NAME`. Docker Desktop's containers share that
 * kernel, but do not count.
 */
export function isWsl(): boolean {
  if (process.platform !== 'linux') return false;
  return Boolean(process.env['WSL_DISTRO_NAME']) || (/microsoft/i.test(release()) && !existsSync('/.dockerenv'));
}
