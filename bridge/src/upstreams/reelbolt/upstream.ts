/** Defines the upstream for `reelbolt.runner.v1`. The protocol's rules are all in the state machine in core/. */
import { randomUUID } from 'node:crypto';
import { type Auth, CONNECT_PATH, gatewayHostOf, MAX_MESSAGE_BYTES, SUBPROTOCOL } from '@reelhost/reelbolt-protocol';
import { type Command, InvalidArgumentError } from 'commander';
import { ConfigError } from '../../config-error.js';
import type { Upstream } from '../../core/upstream.js';
import type { ConfiguredUpstream, UpstreamDefinition } from '../../definition.js';
import { gatewayUrl } from '../../link/gateway-url.js';
import { wholeNumber } from '../../whole-number.js';
import { checkClock } from './clock-check.js';
import { BridgeState, DEFAULT_SETTINGS, readRow, type Settings, statusOf, step } from './core/index.js';
import { deviceIdentity, type Identity, poolIdentity } from './identity.js';
import { declareRelay, relayOf } from './relay-flags.js';

type Raw = {
  gateway: string;
  insecureDev?: boolean;
  deviceId?: string;
  deviceKey?: string;
  workerName?: string;
  poolCredentialFile?: string;
  slots: number;
  jobType: string[];
  label: string[];
  drainLimitSec: number;
  drainIdleSec: number;
};

const MAX_SLOTS = 64;
const MAX_LABELS = 64;

export const reelbolt: UpstreamDefinition = {
  protocol: 'reelbolt',
  files: { stem: 'bridge', status: 'bridgeStatus' },
  rowsOutliveBoot: false,
  declare,
  configure,
  check: async ({ skewMs }) => [checkClock(skewMs)],
};

function declare(command: Command): void {
  command
    .requiredOption('--gateway <url>', 'wss://host (without a path: /v1/connect)')
    .option('--insecure-dev', 'allow ws:// to this host')
    .option('--device-id <id>', 'id of the paired device')
    .option('--device-key <file>', 'Ed25519 private key of the device (PKCS#8 PEM, mode 0600)')
    .option('--worker-name <name>', 'name of this pool worker')
    .option('--pool-credential-file <file>', 'file with the pool credential (mode 0600)')
    .option('--slots <n>', 'jobs at the same time', wholeNumber(1, MAX_SLOTS), DEFAULT_SETTINGS.slots)
    .option('--job-type <name>', 'offer this job type too; the gateway must know it (repeatable)', addJobType, [])
    .option('--label <text>', 'a label that jobs can require, such as site=berlin (repeatable)', addLabel, [])
    .option(
      '--drain-limit-sec <sec>',
      'how long a shutdown waits for running jobs',
      wholeNumber(1, 3_600),
      DEFAULT_SETTINGS.drainLimitMs / 1_000,
    )
    .option(
      '--drain-idle-sec <sec>',
      "at shutdown, end a session that is idle for this long; ReelBolt's media sessions only if this is given",
      wholeNumber(0, 3_600),
      DEFAULT_SETTINGS.drainIdleMs / 1_000,
    );
  declareRelay(command);
}

function addJobType(name: string, others: readonly string[]): string[] {
  if (!/^[\w.-]{1,100}$/.test(name)) throw new InvalidArgumentError('1 to 100 letters, digits, "_", "-" and "."');
  return [...others, name];
}

function addLabel(label: string, others: readonly string[]): string[] {
  if (!/^\P{C}+$/u.test(label) || Buffer.byteLength(label) > 100)
    throw new InvalidArgumentError('1 to 100 bytes of printable text');
  if (others.length >= MAX_LABELS) throw new InvalidArgumentError(`at most ${MAX_LABELS} labels`);
  return [...others, label];
}

function configure(command: Command): ConfiguredUpstream {
  const raw = command.opts<Raw>();
  const url = gatewayUrl(raw.gateway, raw.insecureDev === true, CONNECT_PATH);
  const identity = identityOf(raw);
  const relay = relayOf(command, identity.kind);
  const drainIdleMs = raw.drainIdleSec * 1_000;
  return {
    endpoint: { url, subprotocol: SUBPROTOCOL, maxMessageBytes: MAX_MESSAGE_BYTES },
    identity,
    model: relay?.target,
    create: ({ rows, paused, now, version }) => {
      const settings: Settings = {
        slots: raw.slots,
        jobTypes: raw.jobType,
        labels: raw.label,
        // Append `+reelhost`, because a dashboard shows only this string to tell which software a runner uses. The
        // check for a minimum version compares only the numbers.
        agentVersion: `${version}+reelhost`,
        os: process.platform === 'darwin' ? 'darwin' : 'linux',
        arch: process.arch === 'arm64' ? 'arm64' : 'amd64',
        kind: identity.kind,
        identity: identity.label,
        drainLimitMs: raw.drainLimitSec * 1_000,
        drainIdleMs,
        unreplayedIdleMs: command.getOptionValueSource('drainIdleSec') === 'default' ? undefined : drainIdleMs,
        instance: randomUUID(),
        relay: relay?.settings,
      };
      return upstreamOf(new BridgeState(settings, rows.map(readRow), paused, now), identity, url);
    },
  };
}

function identityOf(raw: Raw): Identity {
  const { deviceId, deviceKey, workerName, poolCredentialFile } = raw;
  if (workerName === undefined && poolCredentialFile === undefined) {
    if (deviceId !== undefined && deviceKey !== undefined) return deviceIdentity(deviceId, deviceKey);
  } else if (deviceId === undefined && deviceKey === undefined) {
    if (workerName !== undefined && poolCredentialFile !== undefined)
      return poolIdentity(workerName, poolCredentialFile);
  }
  throw new ConfigError('no identity: use --device-id with --device-key, or --worker-name with --pool-credential-file');
}

function upstreamOf(state: BridgeState, identity: Identity, gateway: URL): Upstream {
  /** Creates the credentials anew for each `hello`, because the signature covers the time. */
  const authNow = (): Auth | null => {
    try {
      return identity.authFor(gatewayHostOf(gateway.href), Date.now());
    } catch {
      return null;
    }
  };
  return {
    step: (input, at, random) =>
      step(state, input.kind === 'linkUpgraded' ? { ...input, auth: authNow() } : input, at, random),
    status: (at) => statusOf(state, at),
    // Count a session that is still closing as owned. After a reconnect, `sweepSessions` would otherwise close it with
    // no grace period and with the wrong reason.
    ownsSession: (localId) =>
      state.teardowns.has(localId) ||
      [...state.jobs.values()].some((job) => job.session?.localId === localId && job.ending === null),
  };
}
