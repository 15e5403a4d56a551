/** Recognises the Windows Subsystem for Linux. */
import { existsSync } from 'node:fs';
import { release } from 'node:os';

/**
 * Whether this process runs in WSL. It also checks the kernel's release name, because a service does not get
 * `WSL_DISTRO_NAME`. Docker Desktop's containers run on the same kernel, but do not count as WSL.
 */
export function isWsl(): boolean {
  if (process.platform !== 'linux') return false;
  return Boolean(process.env['WSL_DISTRO_NAME']) || (/microsoft/i.test(release()) && !existsSync('/.dockerenv'));
}
