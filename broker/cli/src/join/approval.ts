/**
 * Obtains a platform's approval of this host. An interrupted `join` can be repeated, because it continues from the
 * stored pairing record. The pairing request is stored before its code is shown to the user, and the approval is stored
 * as soon as it arrives.
 */
import { existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { expandHome } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { defaultKeyFile } from '../host/device-command.js';
import { type DevicePublicKey, newKey, readDeviceKey, storeUnderFreeName } from '../host/device-key.js';
import { count } from '../terminal/amounts.js';
import { printNotice } from '../terminal/terminal.js';
import { awaitDecision } from './device-grant.js';
import type { PlatformDevice } from './joining.js';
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
export interface Application {
  readonly platform: Platform;
  readonly name: string;
  /** The configuration file. */
  readonly config: string;
  readonly caFile: string | undefined;
  readonly say: (text: string) => void;
}

type Applicant = Application & { readonly key: DevicePublicKey };

/** The key that the platform has paired, and the device that it belongs to. */
export interface Obtained {
  readonly key: DevicePublicKey;
  /** The platform's approval, or the configured device if that is still paired. */
  readonly device: Approval | PlatformDevice;
}

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

/**
 * Continues the stored pairing, or keeps the configured device if that is still paired. Otherwise it pairs a new key,
 * because a platform takes each key only once, even after its device has been removed.
 * @throws CommandError
 */
export async function obtainApproval(
  application: Application,
  stored: PairingRecord | undefined,
  known: PlatformDevice | undefined,
): Promise<Obtained> {
  const { platform, name, config } = application;
  const resumed = stored && (await resume(application, stored, known));
  if (resumed !== undefined) return resumed;
  if (known !== undefined && existsSync(known.keyFile)) {
    const key = readDeviceKey(known.keyFile);
    // For a removed device this opens a request, whose approval would fail. Its code is never shown, so it expires.
    if ((await startPairing(platform, key, name)) === 'paired') return { key, device: known };
  }
  const unused = newKey();
  const grant = await startPairing(platform, unused, name);
  if (grant === 'paired')
    throw new CommandError(ExitCode.notPaired, `${platform.url.host} refused a new key as already paired`);
  // The key is stored only now, so that a mistyped address or a refused request leaves no file behind.
  const key = storeUnderFreeName(expandHome(defaultKeyFile(config)), unused, known?.keyFile);
  const applicant = { ...application, key };
  store(applicant, { grant });
  return { key, device: await awaitApproval(applicant, grant) };
}

/** @returns undefined if the record's key is gone, its device was removed, or its request cannot succeed */
async function resume(
  application: Application,
  record: PairingRecord,
  known: PlatformDevice | undefined,
): Promise<Obtained | undefined> {
  const { keyFile, publicKey, approval, grant } = record;
  const key = existsSync(keyFile) ? readDeviceKey(keyFile) : undefined;
  if (key?.publicKey !== publicKey) return undefined;
  const current = approval && (await refreshApproval(application.platform, key.file, approval));
  if (current !== undefined) return { key, device: current };
  if (grant === undefined) return undefined;
  const applicant = { ...application, key };
  const polled = await pollAndStore(applicant, grant);
  if (polled.kind === 'approved') return { key, device: polled.approval };
  if (polled.kind === 'failed') throw undecided(polled.why);
  const isOpen = (polled.kind === 'pending' || polled.kind === 'slowDown') && Date.now() < grant.expiresAt;
  // A stored request for the configured device's key cannot be approved, because the platform has taken that key.
  return isOpen && keyFile !== known?.keyFile ? { key, device: await awaitApproval(applicant, grant) } : undefined;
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
