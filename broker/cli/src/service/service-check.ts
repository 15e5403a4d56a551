/** What `doctor` says about the service: whether it survives a logout, and still finds its programs. */
import { existsSync, readFileSync } from 'node:fs';
import { type CheckResult, fail, pass, skip, warn } from '@reelhost/daemon/host-check';
import { lingerFault } from './linger.js';
import { managerOf } from './manager.js';

/** The absolute paths in a file of ours, as far as they need no escapes. */
const PATHS = /(?:"|<string>)(\/[^"<>\\%&$:]+)["<]/g;

/** Looks at the file of the service. @param mode whose service it is */
export function checkService(mode: 'system' | 'user'): CheckResult {
  const { file } = managerOf(mode);
  if (!existsSync(file)) return skip('service', 'there is none; to keep reelhost running: reelhost service install');
  const [missing] = [...readFileSync(file, 'utf8').matchAll(PATHS)]
    .map(([, path = '']) => path)
    .filter((path) => !existsSync(path));
  if (missing !== undefined)
    return fail('service', `${missing} no longer exists`, 'write it again: reelhost service install');
  const linger = mode === 'user' ? lingerFault() : null;
  return linger === null ? pass('service', file) : warn('service', linger.message, linger.fix);
}
