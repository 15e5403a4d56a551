/**
 * Decides which hosts this command works with. After an upgrade, a host runs its old code until it restarts. A host of
 * the previous release is used for all that it can do, and an older one can only be inspected and stopped.
 */
import { CommandError, ExitCode } from '../../exit-codes.js';
import { PREVIOUS_RELEASE, version } from '../../version.js';

const RESTART = 'restart the host through its service, or run "reelhost stop --wait" and start it again';

/** Whether `running` belongs to a release before that of `other`. Patch levels do not count. */
function isEarlier(running: string, other: string): boolean {
  const [major = 0, minor = 0] = running.split('.').map(Number);
  const [otherMajor = 0, otherMinor = 0] = other.split('.').map(Number);
  return (major - otherMajor || minor - otherMinor) < 0;
}

/**
 * Whether commands refuse a host of this version. They refuse only releases of reelhost: another maker's broker reports
 * no version, and the conformance suite's scripted broker reports 0.0.0.
 */
export function isTooOld(running: string | undefined): boolean {
  return running !== undefined && running !== '0.0.0' && isEarlier(running, PREVIOUS_RELEASE);
}

/** Whether a host of this version lacks what this release has added. */
export function lacksCurrentRelease(running: string): boolean {
  return isEarlier(running, version);
}

/** The refusal of a host that is older than the previous release. */
export class HostTooOld extends CommandError {
  /** @param running the host's version, if it is known */
  constructor(running?: string) {
    const host = running === undefined ? 'too old' : `version ${running}`;
    super(
      ExitCode.unhealthy,
      `the running host is ${host}, and this command (${version}) needs ${PREVIOUS_RELEASE} or later; ${RESTART}`,
    );
  }
}

/** The error for a `feature` that the running host lacks. */
export function missingFeatureError(running: string, feature: string): CommandError {
  const message = `the running host is version ${running}, and ${feature} needs ${version}; ${RESTART}`;
  return new CommandError(ExitCode.unhealthy, message);
}
