/** Checks for `doctor` whether the service survives a logout and a busy machine, and still finds its programs. */
import { existsSync, readFileSync } from 'node:fs';
import { type CheckResult, fail, pass, skip, warn } from '@reelhost/daemon/host/host-check';
import { lingerFault } from './linger.js';
import { managerOf } from './manager.js';
import { WRITTEN_BY } from './service-file.js';

/** Matches the absolute paths in our service file, except those that contain escapes. */
const PATHS = /(?:"|<string>)(\/[^"<>\\%&$:]+)["<]/g;
const REINSTALL = 'write it again: reelhost service install';

export interface ServiceChecks {
  readonly results: readonly CheckResult[];
  /** One of the results says that the service ends at a logout. */
  readonly warnsOfLogout?: boolean;
}

/** Checks the file of the system's or the user's service. */
export function checkService(mode: 'system' | 'user'): ServiceChecks {
  const { file } = managerOf(mode);
  if (!existsSync(file))
    return { results: [skip('service', 'there is none; to keep reelhost running: reelhost service install')] };
  const text = readFileSync(file, 'utf8');
  const [missing] = [...text.matchAll(PATHS)].map(([, path = '']) => path).filter((path) => !existsSync(path));
  if (missing !== undefined) return { results: [fail('service', `${missing} no longer exists`, REINSTALL)] };
  const warnings: CheckResult[] = [];
  if (text.includes(WRITTEN_BY) && text.split('\n').includes('CPUWeight=idle'))
    warnings.push(warn('service', `${file} has CPUWeight=idle, so jobs can fail while all cores are busy`, REINSTALL));
  const linger = mode === 'user' ? lingerFault() : null;
  if (linger !== null) warnings.push(warn('service', linger.message, linger.fix));
  return { results: warnings.length > 0 ? warnings : [pass('service', file)], warnsOfLogout: linger !== null };
}
