/** `reelhost executor command`: one process serves one program as a task. */
import { getPriority, setPriority } from 'node:os';
import type { Logger } from '@reelhost/daemon';
import { ownVersion } from '@reelhost/daemon/own-version';
import { NICENESS } from '@reelhost/daemon/platform';
import { onStopSignal } from '@reelhost/daemon/stop-signals';
import { watchGate } from '@reelhost/daemon/work-gate';
import { createExecutor, type EventListener } from '@reelhost/sdk';
import { runExecutor } from '@reelhost/session-ops/internal';
import { createGuardian } from '@reelhost/session-ops/process/guardian';
import { markerSequence, ownerMarker, sweepOrphans } from '@reelhost/session-ops/process/marker';
import { WorkHold } from '@reelhost/session-ops/process/work-hold';
import { commandTask } from './command-task.js';
import { type Invocation, readInvocation, USAGE } from './options.js';

/** Meant for this process alone: the program may itself be `reelhost`, or use an SDK. */
const OWN_VARIABLES = /^REELHOST_(?:PARENT_PIPE|EXECUTOR_NAME|LOG_FORMAT|STOP_GRACE_MS)$/;

/** Runs until a stop signal. `argv` is without node and script. Resolves with the exit code. */
export function run(argv: readonly string[]): Promise<number> {
  const read = (): ReturnType<typeof readInvocation> => readInvocation(argv);
  return runExecutor<Invocation>({
    name: 'command',
    usage: USAGE,
    read,
    logLevel: ({ options }) => options['log-level'],
    serve,
  });
}

async function serve({ name, task, options }: Invocation, log: Logger): Promise<void> {
  const swept = sweepOrphans();
  if (swept > 0) log.warn({ event: 'orphans.ended', count: swept });
  const owner = ownerMarker();
  const guardian = createGuardian(owner);
  const hold = new WorkHold();
  const env = Object.fromEntries(
    Object.entries(process.env).flatMap(([key, value = '']) => (OWN_VARIABLES.test(key) ? [] : [[key, value]])),
  );
  // Programs inherit it. Set only after their start, it would miss their first threads and children.
  if (options.priority !== undefined) setPriority(Math.max(getPriority(), NICENESS[options.priority]));
  const host = { env, guardian, hold, priority: options.priority, nextMarker: markerSequence(owner) };
  const executor = createExecutor({
    socketPath: options.socket,
    maxConcurrency: options.concurrency,
    software: `reelhost-executor-command/${ownVersion(import.meta.url)}`,
    onEvent: eventsTo(log),
    tasks: { [name]: commandTask(task, host) },
  });
  const gate = watchGate(
    () => options['state-dir'],
    (now) => hold.apply(now),
  );
  const endSignals = onStopSignal(() => void executor.stop(executor.state === 'stopping' ? { graceMs: 0 } : {}));
  try {
    await executor.start();
    if (executor.state === 'ready') log.info({ event: 'executor.ready', task: name, concurrency: options.concurrency });
    await executor.finished;
  } finally {
    gate.close();
    await guardian.stop();
    endSignals();
  }
}

function eventsTo(log: Logger): EventListener {
  // A job's lines are its output, so the log level does not filter them.
  const jobLog = log.child({}, { level: 'info' });
  return (event, { level, ...fields }) => {
    if (event === 'job.log') jobLog[level as 'info' | 'warn' | 'error']({ event, ...fields });
    else log.debug({ event, ...fields });
  };
}
