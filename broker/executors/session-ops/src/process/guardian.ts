/**
 * Creates the executor's guard. It extends the SDK's guard to also kill children that have left their process group;
 * see guardian-main.ts.
 */
import { createProgramGuard, type ProgramGuard } from '@reelhost/sdk/program-guard';
import { ownFile } from '../built-file.js';

export type Guardian = ProgramGuard;

/** `owner` is the marker prefix of this executor. For `isTrusted`, see `ProcessTree`. */
export function createGuardian(owner: string, isTrusted = false): Guardian {
  const bundle = new URL('../bundle-guardian-main.cjs', ownFile('process/guardian-main'));
  return createProgramGuard(bundle.href, owner, String(isTrusted));
}
