/**
 * Obtains a platform's approval of this host. An interrupted `join` can be repeated, because it continues from the
 * stored pairing record. The pairing request is stored before its code is shown to the user, and the approval is stored
 * as soon as it arrives.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { CommandError, ExitCode } from '../exit-codes.js';
import type { DevicePublicKey } from '../host/device-key.js';
import { count } from '../terminal/amounts.js';
import { printNotice } from '../terminal/terminal.js';
import { awaitDecision } from './device-grant.js';
import { type PairingRecord, readRecords, removeRecord, writeRecord } from './pairing-record.js';
import {
  type Approval,
  type Grant,
  type Platform,
  type Polled,
  pollPairing,
  refreshApproval,
  startPairing,
} from './platform-api.js';

/** The inputs of one run of `join` with a platform. */
export interface Applicant {
  readonly platform: Platform;
  readonly key: DevicePublicKey;
  readonly name: string;
  /** The configuration file. */
  readonly config: string;
  readonly caFile: string | undefined;
  readonly say: (text: string) => void;
}

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

/**
 * @returns the approval, or `paired` if a device already has this key but no stored record names that device
 * @throws CommandError
 */
export async function obtainApproval(
  applicant: Applicant,
  stored: PairingRecord | undefined,
): Promise<Approval | 'paired'> {
  const { platform, key } = applicant;
  // Ignore a record that was made for another key.
  const { approval, grant } = stored?.publicKey === key.publicKey ? stored : ({} as Partial<PairingRecord>);
  const current = approval && (await refreshApproval(platform, key.file, approval));
  if (current !== undefined) return current;
  if (grant !== undefined) {
    const polled = await pollAndStore(applicant, grant);
    if (polled.kind === 'approved') return polled.approval;
    const isOpen = polled.kind === 'pending' || polled.kind === 'slowDown';
    if (isOpen && Date.now() < grant.expiresAt) return await awaitApproval(applicant, grant);
    if (polled.kind === 'failed') throw undecided(polled.why);
  }
  const started = await startPairing(platform, key, applicant.name);
  if (started === 'paired') return started;
  store(applicant, { grant: started });
  return await awaitApproval(applicant, started);
}

async function awaitApproval(applicant: Applicant, grant: Grant): Promise<Approval> {
  const { platform, say } = applicant;
  const minutes = Math.ceil((grant.expiresAt - Date.now()) / 60_000);
  say('To pair this host, open this link and approve it:');
  say(`  ${grant.link}`);
  say(`The page must show the code ${grant.userCode}. Waiting up to ${count(minutes, 'minute')}.`);
  const decision = await awaitDecision(grant, {
    poll: () => pollAndStore(applicant, grant),
    now: Date.now,
    sleep,
    onFailure: (why) => printNotice(`! ${why}; still waiting`),
  });
  if (decision.kind === 'approved') return decision.approval;
  if (decision.kind === 'failed') throw undecided(`the code has expired, and ${decision.why}`, ExitCode.notPaired);
  if (decision.kind === 'refused')
    throw new CommandError(ExitCode.notPaired, `${decision.why}; this host is not paired`);
  // Remove the record only if it still holds this request. A concurrent `join` may have received and stored the
  // approval, in which case the platform tells this process that the request has expired.
  const isStored = readRecords(applicant.config).some((record) => record.grant?.deviceCode === grant.deviceCode);
  if (isStored) removeRecord(applicant.config, platform.url.origin);
  const why = decision.kind === 'denied' ? 'the request was denied in the dashboard' : 'the code has expired';
  throw new CommandError(ExitCode.notPaired, `${why}: run the command again for a new code`);
}

function undecided(why: string, code: CommandError['code'] = ExitCode.gatewayUnreachable): CommandError {
  return new CommandError(code, `${why}: run the command again; an approval is not lost`);
}

/**
 * Polls once, and stores the approval if it arrives. The platform delivers an approval only once, so a signal such as
 * Ctrl-C is deferred until the answer is stored. A second signal ends the process at once.
 */
async function pollAndStore(applicant: Applicant, grant: Grant): Promise<Polled> {
  let deferred: NodeJS.Signals | undefined;
  const release = (): void => {
    for (const signal of SIGNALS) process.off(signal, defer);
  };
  const defer = (signal: NodeJS.Signals): void => {
    deferred = signal;
    release();
    printNotice('Stopping after the platform has answered. Press Ctrl-C again to stop now.');
  };
  for (const signal of SIGNALS) process.on(signal, defer);
  try {
    const polled = await pollPairing(applicant.platform, grant);
    if (polled.kind === 'approved') storeApproval(applicant, polled.approval);
    return polled;
  } finally {
    release();
    if (deferred !== undefined) process.kill(process.pid, deferred);
  }
}

function storeApproval(applicant: Applicant, approval: Approval): void {
  try {
    store(applicant, { approval });
  } catch (cause) {
    const what = `the approval of device ${approval.deviceId} cannot be stored (${(cause as Error).message})`;
    const advice = 'fix that, remove the device in the dashboard, and run the command again';
    throw new CommandError(ExitCode.unexpected, `${what}: ${advice}`, { cause });
  }
}

function store({ config, platform, key, caFile }: Applicant, state: { grant: Grant } | { approval: Approval }): void {
  writeRecord(config, { platform: platform.url.origin, keyFile: key.file, publicKey: key.publicKey, caFile, ...state });
}
