/**
 * Decides about a host's reloads, restarts and its stop. This module is pure: up/host/host-parts.ts carries out the
 * effects, and up/host/host-policy.ts derives the broker's policy from the state. See docs/architecture.md, Inside the
 * supervisor.
 *
 * A step records its input, and then moves the host and each departing component through as many phases as it can.
 * The host: running → stoppingProducers → finishing → closing → stopped. See `nextHostPhase`.
 * A component: serving → draining → withdrawing → stopping → releasing → awaitingSuccessor. See `nextDeparture`.
 */
import {
  byName,
  copyOf,
  type Departure,
  type HostEffect,
  type HostInput,
  type HostPhase,
  type HostState,
  isClosing,
  isDraining,
  type PartChanges,
  type PartKind,
  type Patience,
  type PlannedPart,
  type PresentPart,
  type Revision,
  type RunningJob,
  type Snapshot,
  wantsSnapshot,
} from './host-state.js';

const POLL_EVERY_MS = 250;

interface Step {
  readonly host: HostState;
  readonly input: HostInput;
  readonly parts: ReadonlyMap<string, PresentPart>;
  readonly effects: HostEffect[];
}

/** A phase that waits for jobs. */
type Wait = { readonly patience: Patience; readonly since: Revision };

/** Applies one input, and returns the new state and its effects. `parts` are the supervisor's current components. */
export function stepHost(
  before: HostState,
  input: HostInput,
  parts: readonly PresentPart[],
): { readonly state: HostState; readonly effects: readonly HostEffect[] } {
  const host = copyOf(before);
  const step: Step = { host, input, parts: byName(parts), effects: [] };
  noteInput(step);
  while (advance(step));
  if (host.asked > before.asked) step.effects.unshift({ type: 'askBroker', afterMs: 0 });
  else if (input.type === 'snapshotTaken' && input.snapshot.revision === host.asked && wantsSnapshot(host))
    step.effects.push({ type: 'askBroker', afterMs: POLL_EVERY_MS });
  return { state: host, effects: step.effects };
}

function noteInput(step: Step): void {
  const { host, input } = step;
  switch (input.type) {
    case 'planProposed':
    case 'planRefused':
      host.plan = byName(input.plan);
      host.isPlanOnTrial = input.type === 'planProposed';
      return;
    case 'planAccepted':
      return followPlan(step, input.changes);
    case 'restartRequested':
      return leave(step, input.name, input.patience);
    case 'stopRequested':
      return beginStop(step, input.patience);
    case 'partsNeeded':
      for (const name of input.names) if (!isDraining(host, name)) wake(step, name);
      return;
    case 'partsStopped':
      return;
    case 'policyTried':
      host.tried = Math.max(host.tried, input.revision);
      return;
    case 'snapshotTaken':
      return followJobs(step, input.snapshot);
    case 'waitAbandoned':
      host.abandoned.add(input.jobId);
  }
}

/** Advances the host and each departure by one phase where possible. Returns whether any has advanced. */
function advance(step: Step): boolean {
  const { host } = step;
  const phase = nextHostPhase(step);
  let hasMoved = phase !== host.phase;
  host.phase = phase;
  for (const [name, departure] of host.departures) {
    const next = nextDeparture(step, name, departure);
    hasMoved ||= next !== departure;
    if (next === undefined) host.departures.delete(name);
    else host.departures.set(name, next);
  }
  return hasMoved;
}

function nextHostPhase(step: Step): HostPhase {
  const { host } = step;
  const { phase } = host;
  switch (phase.name) {
    case 'stoppingProducers':
      // From this phase on, the policy lets the broker start no job, except one that a running job waits for. Stop the
      // bridges and watches only after an attempt to put that policy in force.
      if (host.tried < phase.since || !stopAll(step, 'bridge') || !stopAll(step, 'watch')) return phase;
      return { ...phase, name: 'finishing', since: ask(host) };
    case 'finishing': {
      // Do not stop idle executors yet, because a running job may need one for a step, or for another job that it waits
      // for. In this phase executors still restart and leave standby, and resident executors still load and unload.
      const live = liveExecutors(step);
      const hasNoWait = phase.patience === 'none' || live.length === 0;
      return hasNoWait || awaitedJobs(step, live, phase)?.length === 0 ? { ...phase, name: 'closing' } : phase;
    }
    case 'closing':
      return stopAll(step, 'executor') && stopAll(step, 'broker') ? { ...phase, name: 'stopped' } : phase;
    case 'running':
    case 'stopped':
      return phase;
  }
}

/** Returns a departing component's next phase, or undefined once it has left and its successor, if any, is started. */
function nextDeparture(step: Step, name: string, departure: Departure): Departure | undefined {
  const { host, input, effects } = step;
  const part = step.parts.get(name);
  switch (departure.phase) {
    case 'serving':
      // A reload has removed the bridges in `departure.bridges`. Keep this executor running until they have stopped,
      // because their remaining jobs need the stores and sandbox that the executor had before the reload.
      return departure.bridges.some((bridge) => host.departures.has(bridge)) ? departure : drain(host, 'all');
    case 'draining':
      if (part !== undefined && !isDrained(step, part, departure)) return departure;
      host.unstarted.delete(name);
      // The broker keeps the tasks of an executor on standby registered. Withdraw them before the successor starts.
      return part?.state.phase === 'standby' ? { phase: 'withdrawing', since: ask(host) } : stop(step, name);
    case 'withdrawing':
      return host.tried < departure.since ? departure : stop(step, name);
    case 'stopping':
      if (input.type !== 'partsStopped' || !input.names.has(name)) return departure;
      // Send the policy before a resident executor's successor starts. That releases the old process's hold and
      // withdraws its tasks, which would otherwise make the successor seem loaded already.
      return part?.resident === undefined ? { phase: 'awaitingSuccessor' } : { phase: 'releasing', since: ask(host) };
    case 'releasing':
      return host.tried < departure.since ? departure : { phase: 'awaitingSuccessor' };
    case 'awaitingSuccessor': {
      const successor = host.plan.get(name);
      if (host.isPlanOnTrial || !mayBeReplaced(step, successor)) return departure;
      host.waitsFor.delete(name);
      effects.push({ type: successor === undefined ? 'forget' : 'start', name }, { type: 'publishStatus' });
      return undefined;
    }
  }
}

function isDrained(step: Step, part: PresentPart, wait: Wait): boolean {
  const { host, input } = step;
  if (!isLiveExecutor(host, part)) return true;
  if (wait.patience === 'none') return host.tried >= wait.since;
  if (input.type !== 'snapshotTaken' || awaitedJobs(step, [part], wait)?.length !== 0) return false;
  // Wait until the policy is in force, because the broker may give the executor new jobs until then. A stopping host
  // skips this wait, because a full disk may keep the policy from ever being written.
  return input.snapshot.isInForce || host.phase.name !== 'running';
}

/**
 * Whether the successor of a component that has exited may start now. While the host stops, only the broker and
 * executors may restart, and executors only if a job may need one for a step or for another job that it waits for.
 */
function mayBeReplaced(step: Step, successor: PlannedPart | undefined): boolean {
  const { phase, hasSeenSteps, hasSeenStall } = step.host;
  if (phase.name === 'running') return true;
  // Restart the broker even during a stop, because only the broker knows when the executors have no jobs left.
  if (successor?.kind === 'broker') return phase.patience !== 'none' && !haveExited(step, 'executor');
  return successor !== undefined && mayStart(step.host, successor) && (hasSeenSteps || hasSeenStall);
}

/** Starts, restarts and stops components for an accepted plan. Unaffected components keep running. */
function followPlan(step: Step, { restarted, stopped }: PartChanges): void {
  const { host, parts, effects } = step;
  host.isPlanOnTrial = false;
  const bridges = stopped.filter((name) => parts.get(name)?.kind === 'bridge');
  for (const name of host.phase.name === 'running' ? [...stopped, ...restarted] : []) {
    const { kind, isShared } = parts.get(name) ?? {};
    if (!host.departures.has(name)) leave(step, name, 'all', kind === 'executor' && !isShared ? bridges : []);
  }
  for (const part of host.plan.values())
    if (!parts.has(part.name) && mayStart(host, part)) effects.push({ type: 'start', name: part.name });
}

function beginStop({ host, effects }: Step, patience: Patience): void {
  const { phase } = host;
  host.phase =
    phase.name === 'running' ? { name: 'stoppingProducers', patience, since: ask(host) } : { ...phase, patience };
  for (const [name, departure] of host.departures)
    if (takesJobs(departure)) host.departures.set(name, drain(host, patience));
  effects.push({ type: 'publishStatus' });
}

/**
 * Handles a snapshot of the running jobs. It publishes which jobs the host's stop and each draining component wait for,
 * and wakes a draining executor that still has jobs. While the host stops, it also stops busy executors whose jobs may
 * all be interrupted, and has the driver check for jobs that wait too long.
 */
function followJobs(step: Step, { jobs: running, roots }: Snapshot): void {
  const { host, parts, effects } = step;
  for (const [name, departure] of host.departures) {
    const jobs = departure.phase === 'draining' ? awaitedJobs(step, [{ name }], departure) : undefined;
    if (jobs?.length) wake(step, name);
    if (jobs !== undefined) showWait(step, name, jobs);
  }
  const { phase } = host;
  if (phase.name !== 'finishing') return;
  const live = liveExecutors(step);
  const jobs = awaitedJobs(step, live, phase);
  if (!jobs?.length) return;
  for (const part of parts.values())
    if (part.kind === 'executor') showWait(step, part.name, awaitedJobs(step, [part], phase) ?? []);
  host.hasSeenStall ||= jobs.some(({ stalled }) => stalled);
  host.hasSeenSteps ||= roots.some(({ hasSteps }) => hasSteps);
  // Stop a busy executor now if all its jobs may be interrupted, so that the `stop_sec` which they get to end starts
  // now, and not after the other executors' jobs have finished.
  const mayInterrupt = ({ jobId, repeatable, awaitedBy }: RunningJob): boolean =>
    repeatable &&
    awaitedBy === undefined &&
    (!host.hasSeenSteps || roots.some((root) => root.jobId === jobId && !root.hasSteps));
  for (const { name } of phase.patience === 'unrepeatable' ? live : []) {
    const own = running?.get(name) ?? [];
    if (!host.departures.has(name) && own.length > 0 && own.every(mayInterrupt)) leave(step, name, phase.patience);
  }
  effects.push({ type: 'checkSteps', jobs });
}

/**
 * Returns the jobs of `parts` that a stop or a restart has to wait for. Returns undefined unless the input is a
 * snapshot that was requested after the wait began, so that an outdated snapshot never ends the wait.
 */
function awaitedJobs(
  { host, input }: Step,
  parts: readonly { readonly name: string }[],
  { patience, since }: Wait,
): RunningJob[] | undefined {
  if (input.type !== 'snapshotTaken' || input.snapshot.revision < since || patience === 'none') return undefined;
  const { jobs } = input.snapshot;
  const isAwaited = ({ jobId, repeatable }: RunningJob): boolean =>
    (patience === 'all' || !repeatable) && !host.abandoned.has(jobId);
  return jobs && parts.flatMap(({ name }) => jobs.get(name) ?? []).filter(isAwaited);
}

/** Begins the departure of all components of a kind. Returns whether they have all exited. */
function stopAll(step: Step, kind: PartKind): boolean {
  for (const part of step.parts.values())
    if (part.kind === kind && !step.host.departures.has(part.name)) leave(step, part.name, 'all');
  return haveExited(step, kind);
}

function haveExited({ host, parts }: Step, kind: PartKind): boolean {
  const hasExited = ({ name }: PresentPart): boolean => host.departures.get(name)?.phase === 'awaitingSuccessor';
  return [...parts.values()].every((part) => part.kind !== kind || hasExited(part));
}

/**
 * Begins to stop or restart a component, or changes its stop policy. If `bridges` names removed bridges, the component
 * first keeps running their jobs until those bridges are gone.
 */
function leave({ host, effects }: Step, name: string, patience: Patience, bridges: readonly string[] = []): void {
  const departure = host.departures.get(name);
  if (departure === undefined || takesJobs(departure))
    host.departures.set(name, bridges.length > 0 ? { phase: 'serving', bridges } : drain(host, patience));
  host.waitsFor.set(
    name,
    bridges.map((bridge) => `the jobs of the ${bridge}`),
  );
  effects.push({ type: 'publishStatus' });
}

/** Returns a new draining phase. The stop policy of a stopping host overrides that of a restart. */
function drain(host: HostState, patience: Patience): Departure {
  const { phase } = host;
  return { phase: 'draining', patience: phase.name === 'running' ? patience : phase.patience, since: ask(host) };
}

function stop({ host, effects }: Step, name: string): Departure {
  host.waitsFor.set(name, []);
  effects.push({ type: 'stop', name });
  return { phase: 'stopping' };
}

function wake({ host, effects }: Step, name: string): void {
  host.unstarted.delete(name);
  effects.push({ type: 'wake', name });
}

function showWait({ host, effects }: Step, name: string, awaited: readonly RunningJob[]): void {
  const jobs = awaited.map(({ label }) => label);
  if (JSON.stringify(jobs) === JSON.stringify(host.waitsFor.get(name) ?? [])) return;
  host.waitsFor.set(name, jobs);
  if (jobs.length > 0) effects.push({ type: 'logWait', name, jobs });
  effects.push({ type: 'publishStatus' });
}

/**
 * Makes this step emit `askBroker`, upon which the driver sends the broker the current policy, and may read its running
 * jobs. Returns the revision that identifies this query.
 */
function ask(host: HostState): Revision {
  return ++host.asked;
}

function takesJobs({ phase }: Departure): boolean {
  return phase === 'serving' || phase === 'draining';
}

function mayStart(host: HostState, { kind }: PlannedPart): boolean {
  return kind === 'executor' ? !isClosing(host) : host.phase.name === 'running';
}

function liveExecutors({ host, parts }: Step): PresentPart[] {
  return [...parts.values()].filter((part) => isLiveExecutor(host, part));
}

/** Whether our broker may have jobs for this component: running ones, or ones that wait for it to leave standby. */
function isLiveExecutor({ ownsBroker }: HostState, { kind, state }: PresentPart): boolean {
  return ownsBroker && kind === 'executor' && !['waiting', 'failed', 'stopped'].includes(state.phase);
}
