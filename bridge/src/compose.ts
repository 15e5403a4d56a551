/**
 * Wires the modules of a bridge together, and runs them until the protocol's core asks to exit. The journal and the
 * watcher of the host's pauses start first, because the core is created from their state. The core decides when to dial
 * the gateway, and may do so before the broker is connected.
 */
import { join } from 'node:path';
import { eventLog } from '@reelhost/daemon/log/bounded-log';
import { isPausedNow, type WorkGate, watchGate } from '@reelhost/daemon/pauses/work-gate';
import { ownVersion } from '@reelhost/daemon/process/own-version';
import { onStopSignal } from '@reelhost/daemon/process/stop-signals';
import type { StatusView, UpstreamInput } from './core/upstream.js';
import { Driver } from './driver.js';
import { openJournal } from './journal.js';
import { SocketLink } from './link/socket-link.js';
import { suspendClock, systemClocks } from './link/suspend-clock.js';
import { ModelServer } from './model/model-server.js';
import type { BridgeOptions } from './options.js';
import { pollOwnerCancels } from './owner-cancels.js';
import { coreTime, pauseDetails } from './pause-details.js';
import { openStatusFile } from './status-file.js';
import { BrokerLink } from './work/broker-link.js';

/** Resolves with the exit code. @throws ConfigError */
export async function serve(options: BridgeOptions): Promise<number> {
  const { identity, dial, stateDir } = options;
  const { protocol, files, rowsOutliveBoot } = options.definition;
  const gateway = dial.url;
  const log = eventLog('bridge', options.logLevel);
  const clock = suspendClock(systemClocks(join(stateDir, `${files.stem}.slept`)));
  const version = ownVersion(import.meta.url);
  const journal = openJournal(
    join(stateDir, `${files.stem}.sqlite`),
    clock.bootId,
    (movedTo) => log('error', 'journal.damaged', { movedTo }),
    rowsOutliveBoot,
  );
  const rows = journal.restore(clock.now());
  log('info', 'bridge.started', { version, gateway: gateway.host, kind: identity.kind, restoredJobs: rows.length });
  let driver: Driver | undefined;
  const emit = (input: UpstreamInput): void => driver?.input(input);
  const emitPause = (state: WorkGate): void => {
    // On a paused host, `watchGate` calls this before `driver` is set. The call is repeated once `driver` has started.
    if (driver === undefined) return;
    const details = pauseDetails(stateDir, state, clock.now());
    emit({
      kind: 'pauseChanged',
      paused: !state.isOpen,
      holdsRunning: state.holdsRunning,
      isPausedNow: isPausedNow(state),
      details,
      leavesBy: coreTime(state.leavesBy, clock.now()) ?? undefined,
    });
    // Update the status file now. After a resume, the bridge may accept a job before the next tick, and the file would
    // still show a paused host without jobs.
    statusFile.update();
  };
  const gate = watchGate(
    () => stateDir,
    emitPause,
    () => log('warn', 'control.unreadable', { file: 'bridge.control.json' }),
  );
  const upstream = options.create({ rows, paused: !gate.current().isOpen, now: clock.now(), version });
  const origin = gateway.origin === 'null' ? `${gateway.protocol}//${gateway.host}` : gateway.origin;
  const statusFile = openStatusFile(
    { stateDir, name: files.status },
    { protocol, gateway: `${origin}${gateway.pathname}`, name: identity.name, kind: identity.kind, version },
    clock.now,
    upstream.status,
    () => {
      const { code, note, until } = gate.current();
      return { pauseCode: code, pauseNote: note, pausedUntil: until };
    },
  );
  const link = new SocketLink(dial, emit);
  const model = options.model && new ModelServer(options.model, emit);
  const work = new BrokerLink({
    socketPath: options.socketPath,
    owner: `${identity.kind}:${identity.name}@${gateway.host}`,
    earlierOwner: `${identity.kind}:${identity.name}`,
    queue: protocol,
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
      const poll = pollOwnerCancels(stateDir);
      const afterTick = (): boolean => isIdle(statusFile.update());
      driver = new Driver({ upstream, now: clock.now, log, journal, link, work, model, poll, afterTick, onExit });
      driver.input({ kind: 'timePassed' });
      emitPause(gate.current());
      // Read the owner's cancels before connecting to the broker. The owner may have cancelled a job while no bridge
      // ran. That job must be handed back before the broker can report its op's outcome, which would go to the gateway.
      for (const input of poll()) driver.input(input);
      work.start();
    });
  } finally {
    endSignals();
    driver?.stop();
    link.stop();
    model?.stop();
    await work.stop();
    gate.close();
    statusFile.close();
    journal.close();
    log('info', 'bridge.stopped');
  }
}

function isIdle({ state, jobs, model }: StatusView): boolean {
  const modelRequests = (model?.active ?? 0) + (model?.waiting ?? 0);
  return (state === 'connected' || state === 'paused') && jobs.length + modelRequests === 0;
}
