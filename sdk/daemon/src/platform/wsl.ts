/** Recognises the Windows Subsystem for Linux. */
import { existsSync } from 'node:fs';
import { release } from 'node:os';

/** A service does not get the variable. Docker Desktop's containers run on the same kernel, and do not count. */
export function isWsl(): boolean {
  if (process.platform !== 'linux') return false;
  return Boolean(process.env['WSL_DISTRO_NAME']) || (/microsoft/i.test(release()) && !existsSync('/.dockerenv'));
}
