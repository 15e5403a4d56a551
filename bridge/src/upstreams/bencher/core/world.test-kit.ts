/**
 * Runs the runner's core against the fake server on a simulated clock, with a network and a broker that tests control.
 */
import { BENCHMARK_TASK } from '@reelhost/daemon/tasks/benchmark';
import { jobPayload, ServerModel } from '@reelhost/fixtures/bencher';
import { restore, SHORT_POLL_SEC, statusOf, step } from './index.js';

const TICK_MS = 250;
const WALL_START_MS = Date.parse('2026-01-01T00:00:00Z');
const SETTINGS = {
  runner: 'reelhost',
  pollTimeoutSec: SHORT_POLL_SEC,
  claimsWhileBusy: false,
  maxMessageBytes: 1_048_576,
  maxWaitMs: 3_600_000,
  drainLimitMs: 120_000,
};

export function iteration(changes = {}) {
  return { exitCode: 0, stdout: '42', stderr: '', stdoutTruncated: false, durationMs: 1, files: [], ...changes };
}

export class World {
  now = 0;
  readonly server = new ServerModel(() => this.now);
  key = this.server.key;
  isOffline = false;
  replyDelayMs = 0;
  isHostBusy = false;
  isPullStuck = false;
  isCancelLate = false;
  /** Overrides the reply to a request for the version. With null, no reply comes. */
  versionReply;
  runSec = 3;
  result = { iterations: [iteration()] };
  readonly journal = new Map<string, string>();
  readonly effects = [];
  /** The broker's jobs. */
  readonly tasks = new Map();
  runs = 0;
  peer;
  #state;
  #inputs = [];
  #replies = [];
  #followed = new Set();

  constructor(readonly settings = {}) {
    this.server.version = '0.6.12';
    this.restart();
  }

  get status() {
    return statusOf(this.#state, this.now);
  }

  count(event: string) {
    return this.server.received.filter((other) => other === event).length;
  }

  submit(changes = {}) {
    const uuid = `6f1c2b1e-0d0a-4a55-9a0e-${String(this.server.jobs.length).padStart(12, '0')}`;
    return this.server.submit({
      uuid,
      timeoutSec: changes.config?.timeout ?? 300,
      bmfVersion: changes.config?.bmf_version,
      payload: () => jobPayload(uuid, 'PULL-TOKEN', changes),
    });
  }

  fail(event: string, fault: string, times = 1) {
    let left = times;
    this.server.fault = (other) => (other === event && left-- > 0 ? fault : undefined);
  }

  /** Simulates a SIGKILL and the start of a new process. */
  restart() {
    this.server.disconnect(this.peer);
    this.#replies = [];
    this.#followed.clear();
    this.#state = restore({ ...SETTINGS, ...this.settings }, [...this.journal.values()], false, this.now);
    this.#inputs = [
      { kind: 'brokerConnected' },
      { kind: 'runtimesChanged', runtimes: [{ tasks: { [BENCHMARK_TASK]: {} } }] },
    ];
  }

  input(input) {
    this.#inputs.push(input);
  }

  pass(sec: number) {
    const end = this.now + sec * 1_000;
    this.until(() => this.now >= end, sec);
  }

  until(isMet: () => boolean, sec = 30) {
    const end = this.now + sec * 1_000;
    while (!isMet()) {
      if (this.now >= end) throw new Error(`not within ${sec} s: ${isMet}`);
      this.#tick();
    }
  }

  #tick() {
    this.now += TICK_MS;
    this.server.tick();
    while (this.#replies[0]?.at <= this.now) this.input(this.#replies.shift().event);
    for (const [id, task] of this.tasks) this.#advance(id, task);
    for (const input of [...this.#inputs.splice(0), { kind: 'timePassed' }]) {
      const { rows, effects } = step(this.#state, input, this.now, 0.5);
      for (const { id, text } of rows) text === null ? this.journal.delete(id) : this.journal.set(id, text);
      for (const effect of effects) this.#perform(effect);
    }
  }

  #advance(id, task) {
    if (!task.exclusive && !this.isPullStuck) task.outcome ??= { ok: true, resultText: '{"iterations":[]}' };
    if (task.exclusive && !task.outcome && !task.endsAt && !this.isHostBusy) {
      this.runs += 1;
      task.endsAt = this.now + this.runSec * 1_000;
      if (this.runSec > 0) this.input({ kind: 'taskProgressed', id, progress: { stage: 'running' } });
    }
    if (this.now >= task.endsAt) task.outcome ??= { ok: true, resultText: JSON.stringify(this.result) };
    if (task.outcome && this.#followed.delete(id)) this.input({ kind: 'taskSettled', id, outcome: task.outcome });
  }

  #perform(effect) {
    this.effects.push(effect);
    const { kind, id, generation } = effect;
    const reply = (event) => this.#replies.push({ at: this.now + this.replyDelayMs, event: { ...event, generation } });
    if (kind === 'dial') this.#dial(reply);
    if (kind === 'httpGet') this.#answerVersion(reply);
    if (kind === 'probeHost') this.input({ kind: 'hostProbed', isBusy: this.isHostBusy });
    if (kind === 'ping' && this.server.ping(this.peer)) reply({ kind: 'pongReceived' });
    if (kind === 'closeLink' || kind === 'destroyLink') this.server.disconnect(this.peer);
    if (kind === 'send') {
      const { job } = JSON.parse(effect.text);
      if (job && !this.journal.get(job)?.includes('terminal')) throw new Error('sent before it was journaled');
      this.server.receive(this.peer, effect.text);
    }
    if (kind !== 'followTask' && kind !== 'cancelTask') return;
    this.#followed.add(id);
    if (!this.tasks.has(id))
      this.tasks.set(id, { ...(effect.request ?? { outcome: { ok: false, code: 'not_found' } }) });
    if (kind === 'cancelTask' && !this.isCancelLate) this.tasks.get(id).outcome ??= { ok: false, code: 'cancelled' };
  }

  #answerVersion(reply) {
    if (this.versionReply === null) return;
    const data = Buffer.from(JSON.stringify({ version: this.server.version }));
    const wallMs = WALL_START_MS + this.now + Math.max(this.replyDelayMs, TICK_MS);
    reply({ kind: 'httpAnswered', reply: this.versionReply ?? { ok: true, data }, wallMs });
  }

  #dial(reply) {
    if (this.isOffline) return reply({ kind: 'linkFailed', message: 'unreachable', rateLimitedSec: null });
    reply({ kind: 'linkUpgraded', skewMs: 0 });
    this.peer = {
      send: (text) => reply({ kind: 'textReceived', data: Buffer.from(text) }),
      close: (code = 1006, reason = '') => reply({ kind: 'linkClosed', code, reason }),
    };
    this.server.connect(this.peer, 'reelhost', `Bearer ${this.key}`);
  }
}
