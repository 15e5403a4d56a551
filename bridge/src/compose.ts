/**
 * Puts the parts of a bridge together and runs them until the upstream ends. Order: journal → work gate → upstream →
 * broker → gateway.
 */
import { randomUUID } from 'node:crypto';
import { eventLog } from '@reelhost/daemon/bounded-log';
import { ownVersion } from '@reelhost/daemon/own-version';
import { onStopSignal } from '@reelhost/daemon/stop-signals';
import { watchGate } from '@reelhost/daemon/work-gate';
import { MAX_MESSAGE_BYTES, SUBPROTOCOL } from '@reelhost/reelbolt-protocol';
import type { UpstreamInput } from './core/upstream.js';
import { Driver } from './driver.js';
import { openJournal } from './journal.js';
import { SocketLink } from './link/socket-link.js';
import { suspendClock } from './link/suspend-clock.js';
import type { BridgeOptions } from './options.js';
import { openStatusFile } from './status-file.js';
import { BridgeState, readAssignment } from './upstreams/reelbolt/core/index.js';
import { reelbolt } from './upstreams/reelbolt/upstream.js';
import { BrokerLink } from './work/broker-link.js';

/** Resolves with the exit code. @throws ConfigError */
export async function serve(options: BridgeOptions): Promise<number> {
  const { identity, gateway, stateDir, ca } = options;
  const log = eventLog('bridge', options.logLevel);
  const clock = suspendClock();
  const version = ownVersion(import.meta.url);
  const journal = openJournal(stateDir, clock.bootId, (movedTo) => log('error', 'journal.damaged', { movedTo }));
  const rows = journal.restore(clock.now());
  log('info', 'bridge.started', { version, gateway: gateway.host, kind: identity.kind, restoredJobs: rows.length });
  let driver: Driver | undefined;
  const emit = (input: UpstreamInput): void => driver?.input(input);
  const gate = watchGate(
    () => stateDir,
    ({ isOpen }) => emit({ kind: 'pauseChanged', paused: !isOpen }),
    () => log('warn', 'control.unreadable', { file: 'bridge.control.json' }),
  );
  const settings = {
    slots: options.slots,
    jobTypes: options.jobTypes,
    agentVersion: version,
    os: process.platform === 'darwin' ? ('darwin' as const) : ('linux' as const),
    arch: process.arch === 'arm64' ? ('arm64' as const) : ('amd64' as const),
    kind: identity.kind,
    identity: identity.label,
    drainLimitMs: options.drainLimitMs,
    drainIdleMs: options.drainIdleMs,
    instance: randomUUID(),
  };
  const state = new BridgeState(settings, rows.map(readAssignment), !gate.current().isOpen, clock.now());
  const upstream = reelbolt(state, identity, gateway);
  const origin = gateway.origin === 'null' ? `${gateway.protocol}//${gateway.host}` : gateway.origin;
  const closeStatus = openStatusFile(
    stateDir,
    { gateway: `${origin}${gateway.pathname}`, name: identity.name, kind: identity.kind, version },
    clock.now,
    upstream.status,
    () => {
      const { code, note, until } = gate.current();
      return { pauseCode: code, pauseNote: note, pausedUntil: until };
    },
  );
  const wire = { subprotocol: SUBPROTOCOL, maxMessageBytes: MAX_MESSAGE_BYTES };
  const link = new SocketLink({ ...wire, url: gateway, ca, environment: process.env }, emit);
  const work = new BrokerLink({
    socketPath: options.socketPath,
    owner: `${identity.kind}:${identity.name}@${gateway.host}`,
    earlierOwner: `${identity.kind}:${identity.name}`,
    queue: 'reelbolt',
    version,
    emit,
    log,
    ownsSession: upstream.ownsSession,
  });
  const endSignals = onStopSignal((signal) =>
    emit({ kind: 'stopRequested', reason: signal === 'SIGINT' ? 'interrupt' : 'shutdown' }),
  );
  try {
    return await new Promise<number>((onExit) => {
      driver = new Driver({ upstream, now: clock.now, log, journal, link, work, onExit });
      driver.input({ kind: 'timePassed' });
      work.start();
    });
  } finally {
    endSignals();
    driver?.stop();
    link.stop();
    await work.stop();
    gate.close();
    closeStatus();
    journal.close();
    log('info', 'bridge.stopped');
  }
}
