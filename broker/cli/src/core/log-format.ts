/** Formats the log events of `reelhost up` and its components as sentences for people. */
import { ExitCode } from '@reelhost/daemon/process/exit-codes';

/** One line of a log: the event's name, its level and its other fields. */
export type LoggedEvent = Readonly<Record<string, unknown>> & {
  readonly event: string;
  /** As in pino: 30 is info, 40 a warning, 50 an error. */
  readonly level: number;
};

const WARN = 40;

const SENTENCES: Readonly<Record<string, (event: LoggedEvent) => string | null>> = {
  output: ({ part, msg }) => (part === undefined ? String(msg) : `${part}: ${msg}`),
  'up.starts': ({ version, config }) =>
    config === 'reelhost run'
      ? `reelhost ${version} starts on demand`
      : `reelhost ${version} starts with ${config}. Ctrl-C stops it.`,
  'up.ends_predecessor': ({ parts }) => `stopping processes left by an earlier "reelhost up": ${list(parts)}`,
  'up.awaits_predecessor': ({ jobs }) =>
    `the host that was started on demand finishes ${list(jobs)} first. "reelhost stop --now" does not wait.`,
  'up.part_drains': ({ part, jobs }) => `${part} takes no new job, and finishes ${list(jobs)} first`,
  'up.part_idle': ({ part }) => `${part} is idle and goes on standby; its next job starts it again`,
  'up.part_unchecked': ({ reason }) => String(reason),
  'up.file_faulty': ({ reason }) => String(reason),
  'up.insecure_dev': ({ reason }) => String(reason),
  'up.ends_early': ({ reason }) => String(reason),
  'up.stranded_work': ({ reason }) => String(reason),
  'up.task_not_offered': ({ reason }) => String(reason),
  'up.restart_requested': ({ parts }) => `restarting ${list(parts)} on request`,
  'up.reloaded': (event) => {
    const kinds = ['applied', 'stopped', 'restarted', 'started'].filter((kind) => hasAny(event[kind]));
    return `reloaded: ${kinds.map((kind) => `${kind} ${list(event[kind])}`).join('; ') || 'nothing has changed'}`;
  },
  'job.log': ({ jobId, msg }) => `job ${short(jobId)}: ${msg}`,
  'up.part_died': ({ part, signal, code, inJob }) =>
    inJob === true && code === ExitCode.tryAgain
      ? `${part} asks for a restart, to end a job that does not stop`
      : `${part} ended unexpectedly (${signal ?? `exit code ${code}`})`,
  'up.part_changes_socket': ({ part }) => `a login or logout has left ${part} without a connection; restarting it`,
  'socket.bound': ({ path }) => `the broker also listens at ${path}`,
  'up.part_renews': ({ part }) => `${part} has exited after its jobs; starting it again`,
  'up.part_restarts': ({ part, pauseMs }) => `restarting ${part} in ${seconds(pauseMs)}`,
  'up.part_silent': ({ part, silentMs }) => `${part} has not answered for ${seconds(silentMs)}; restarting it`,
  'up.part_overdue': ({ part, job }) =>
    `${part} still runs ${job} after its timeout; restarting it after its other jobs`,
  'up.part_spoiled': ({ part, lastJob }) =>
    `${part}: three jobs in a row ended with an unhandled exception, the last one ${short(lastJob)}; replacing it after its running jobs`,
  'up.part_too_large': ({ part, reason }) => `${part} ${reason}`,
  'up.part_given_up': ({ part, reason, retryMs }) =>
    retryMs === undefined
      ? `${part} failed and will not be restarted: ${reason}`
      : `${part} keeps failing: it ${reason}; the next try is in ${seconds(retryMs)} at the earliest`,
  'up.part_ended_by_force': ({ part, afterMs }) => `${part} did not stop within ${seconds(afterMs)} and was killed`,
  'up.awaits_container': ({ part }) => `waiting for the container of ${part} to stop`,
  'up.container_may_run': ({ part, reason }) => `${part} has ended, but ${reason}`,
  'up.stops': ({ why, jobs, limitMs, cutOff }) => {
    const because = /^SIG/.test(String(why)) ? '' : `, because ${why}`;
    if (hasAny(cutOff))
      return `stopping${because}: jobs that do not finish within stop_sec run again at the next start: ${list(cutOff)}`;
    if (!hasAny(jobs)) return `stopping${because}`;
    return `stopping${because}: waiting up to ${seconds(limitMs)} for ${list(jobs)}. Ctrl-C again does not wait.`;
  },
  'up.step_cancelled': ({ step, waitsFor }) =>
    `cancelled the step "${step}", so that the stop can end: it waited for ${waitsFor}`,
  'up.wait_abandoned': ({ task, jobId }) =>
    `the stop will interrupt ${task} ${String(jobId).slice(0, 8)}: it waits for a job that cannot start before the host stops`,
  'up.waits': ({ jobs, leftMs }) => `still waiting for ${list(jobs)}, at most ${seconds(leftMs)} more`,
  'up.hurries': () => 'stopping without waiting',
  'up.stopped': ({ exitCode }) => (exitCode === 0 ? 'stopped' : `stopped with exit code ${exitCode}`),
  'broker.ready': () => 'the broker is ready',
  'executor.ready': ({ part, ffmpegVersion, sandbox, sandboxNetwork }) => {
    const program = ffmpegVersion === undefined ? '' : `: ffmpeg ${ffmpegVersion}`;
    const box = sandbox === undefined || sandbox === 'none' ? '' : `, sandbox ${sandbox}, network ${sandboxNetwork}`;
    return `${part} is ready${program}${box}`;
  },
  'gpus.found': ({ cards }) => (hasAny(cards) ? `found the cards ${list(cards)}` : null),
  'gpus.failed': ({ reason }) => `cannot read the cards: ${reason}`,
  'task.unrunnable': ({ task, reason }) => `the jobs of task ${task} will fail: ${reason}`,
  'container.proven': ({ part, container }) => `${part} runs sessions in ${container}`,
  'bridge.started': ({ gateway }) => `connecting to ${gateway}`,
  'link.open': ({ part, runnerId }) => `connected to the ${remoteOf(part)} as ${runnerId}`,
  'bridge.paused': () => 'paused: no new work is taken',
  'bridge.resumed': () => 'resumed: new work is taken',
  'notify.failed': ({ reason }) => `the command of [notify] failed: ${reason}`,
  'guest.pauses': ({ reason }) => `not taking work: ${reason}`,
  'guest.works': () => 'work may run again',
  'job.accepted': ({ jobId, jobType, jobName }) => `job ${short(jobId)} began: ${jobName ?? jobType}`,
  'job.ending': ({ jobId, how, why }) => {
    const outcome = typeof why === 'string' ? `${how === 'handed_back' ? 'handed back' : 'failed'}: ${why}` : how;
    return `job ${short(jobId)} ended: ${outcome}`;
  },
  'op.settled': ({ jobId, op, reason, code, ms, level }) => {
    const what = op === undefined ? `job ${short(jobId)}` : `job ${short(jobId)}: ${op}`;
    if (level >= WARN) return `${what} failed: ${reason ?? code}`;
    if (code === 'cancelled') return `${what}: ${reason}`;
    // Report the success of a whole job only, not of its ops, because a gateway's job has many ops.
    return op === undefined && code === 'ok' ? `${what} is done after ${seconds(ms)}` : null;
  },
};

/**
 * The texts of less important events. Each is printed after the component's name, with `{field}` replaced by that field
 * of the event.
 */
const DETAILS: Readonly<Record<string, string>> = {
  'up.part_started': 'started as process {pid}',
  'up.part_stopped': 'has ended',
  'executor.idle': '{name} is idle',
  'broker.stopping': 'stopping',
  'broker.stopped': 'stopped',
  'broker.recovered': 'takes new work again',
  'broker.connected': 'connected to the broker',
  'broker.lost': 'lost the broker; reconnecting',
  'broker.stalled': 'this host was busy; the broker was delayed by {lateMs}',
  'broker.replies_late': '{replies} replies came late, after {waitedMs}',
  'bridge.stopped': 'stopped',
  'peer.hello': '{name} connected',
  'executor.silent': '{name} does not answer',
  'executor.heard': '{name} answers again',
  'execution.awaited': 'waits for the executor of job {jobId} to come back',
  'execution.resumed': 'the executor of job {jobId} is back',
  'job.interrupted': 'job {jobId} lost its executor',
  'session.lost': 'the executor of session {sessionId} is gone',
  'sessions.swept': 'removed the folders of sessions that had ended',
  'executor.stopping': 'stopping',
  'ffmpeg.back': 'found ffmpeg {ffmpegVersion} again',
  'sandbox.back': 'the sandbox {sandbox} works again',
  'scratch.restored': 'recreated its temporary files, which had been removed',
  'gpu.not_usable': 'the GPU encoder {encoder} does not work: {reason}',
  'gpus.found': 'found no NVIDIA card',
  'gpu.tried': 'GPU encoders that work here: {encoders}',
  'op.started': 'job {jobId}: {op} began',
  'op.settled': 'job {jobId}: {op} is done after {ms}',
  'op.answered': 'job {jobId}: answered op {opId}',
  'job.waiting': 'job {jobId} has its image and waits for the host',
  'job.delivered': 'job {jobId}: the {remote} has confirmed the end',
  'job.resumed': 'job {jobId} resumed on the new connection',
  'lease.lost': 'job {jobId} is no longer assigned to this host ({why})',
  'link.redial': 'reconnecting to the {remote} in {waitMs}',
  'link.silent': 'the gateway has been silent for {silentMs}',
  'capabilities.changed': 'offers the gateway these job types: {jobTypes}',
  'drain.announced': 'tells the gateway that it takes no work now ({reason})',
  'drain.began': 'takes no new job, and finishes those it has within {limitMs}',
  'drain.hurried': 'ends its jobs without waiting',
  'model.listed': 'models that the model server offers: {models}',
  'model.unloaded': 'the unload command of [model] has run',
  'model.answered': 'the model server answered {path} with HTTP {status}, {bytes} bytes in {ms}',
  'clock.napped': 'this computer slept for {ms}',
  'space.low': 'takes no new job: only {freeBytes} bytes are free',
  'space.enough': 'has enough disk space for new jobs again',
  'space.recovered': 'has enough disk space for new jobs again',
};

function detailOf(event: LoggedEvent): string | undefined {
  const text = Object.hasOwn(DETAILS, event.event) ? DETAILS[event.event] : undefined;
  return text?.replace(/\{(\w+)\}/g, (_all, name: string) => {
    if (name === 'remote') return remoteOf(event['part']);
    // The log lines of earlier releases have no `name` field.
    const value = name === 'name' ? (event[name] ?? event['software'] ?? event['runtimeId']) : event[name];
    if (/^ms$|Ms$/.test(name)) return seconds(value);
    if (name === 'jobId' || name === 'opId') return short(value);
    return value === undefined || value === '' ? 'none' : textOf(value);
  });
}

/**
 * Returns the text to show for a log event, or null to hide the event. If `SENTENCES` returns a sentence for the
 * event, that is always shown. Any other event is shown only if its level is at least `shownFrom`, as its component's
 * name followed by its message, its text from `DETAILS` or its raw fields.
 */
export function sentenceOf(event: LoggedEvent, shownFrom: number): string | null {
  const sentence = Object.hasOwn(SENTENCES, event.event) ? SENTENCES[event.event] : undefined;
  const text = sentence?.(event) ?? null;
  if (text !== null) return text;
  if (event.level < shownFrom) return null;
  const { level: _level, time: _time, daemon: _daemon, pid: _pid, event: name, part, reason, msg, ...fields } = event;
  const words = reason ?? msg ?? detailOf(event);
  if (typeof words === 'string') return `${part}: ${words}`;
  return [`${part}: ${name}`, ...Object.entries(fields).map(([key, value]) => `${key}=${textOf(value)}`)].join(' ');
}

function hasAny(values: unknown): boolean {
  return Array.isArray(values) && values.length > 0;
}

function list(values: unknown): string {
  return Array.isArray(values) ? values.join(', ') : '';
}

function seconds(ms: unknown): string {
  const value = Number(ms) / 1_000;
  return value >= 120
    ? `${Math.round(value / 60)} min`
    : `${value < 10 ? Math.round(value * 10) / 10 : Math.round(value)} s`;
}

/** Shortens an id to a prefix that is long enough to tell jobs apart. */
function short(id: unknown): string {
  const text = String(id);
  // Keep 12 digits of a UUIDv7, such as a Bencher job's id. They are its timestamp, so jobs that are created close
  // together share the first 8.
  return /^\w{8}-\w{4}-7/.test(text) ? text.slice(0, 13).replace('-', '') : text.slice(0, 8);
}

function remoteOf(part: unknown): string {
  return part === 'bencher' ? 'server' : 'gateway';
}

function textOf(value: unknown): string {
  return typeof value === 'string' ? value : (JSON.stringify(value) ?? '');
}
