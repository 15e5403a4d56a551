/**
 * Runs an upstream's state machine, one input at a time. The driver reads the clock for the upstream, and regularly
 * sends it `timePassed`.
 *
 * For each input, the driver reads the clock, runs the step, commits the rows and then carries out the effects. It logs
 * in a later microtask. By then the effects have been sent, because the broker's client also writes in a microtask.
 */
import type { EventLog } from '@reelhost/daemon/log/bounded-log';
import { ExitCode } from '@reelhost/daemon/process/exit-codes';
import {
  FOREVER,
  type LogEffect,
  type Upstream,
  type UpstreamEffect,
  type UpstreamInput,
  type UpstreamStep,
} from './core/upstream.js';
import type { Journal } from './journal.js';
import type { SocketLink } from './link/socket-link.js';
import type { ModelServer } from './model/model-server.js';
import type { BrokerLink } from './work/broker-link.js';
import { codeOf } from './work/broker-replies.js';

export type DriverParts = {
  readonly upstream: Upstream;
  readonly now: () => number;
  readonly log: EventLog;
  readonly journal: Journal;
  readonly link: SocketLink;
  readonly work: BrokerLink;
  readonly model?: ModelServer | undefined;
  /** Called at each tick to collect the inputs that must be polled, such as the owner's cancels. */
  readonly poll?: () => readonly UpstreamInput[];
  /** Called after each tick. Returns true if the bridge is idle, so that the driver may tick less often. */
  readonly afterTick?: () => boolean;
  readonly onExit: (code: number) => void;
};

/** The interval between ticks. A deadline may be noticed this much later, so every deadline includes a margin. */
const TICK_MS = 250;
const IDLE_TICK_MS = 1_000;
/** The driver keeps the fast tick for this long after an input, so that it can meet a short heartbeat interval. */
const BUSY_AFTER_INPUT_MS = 2_000;

export class Driver {
  readonly #inputs: UpstreamInput[] = [];
  #isStepping = false;
  #timer = setTimeout(() => this.#tick(), TICK_MS);
  #isIdle = false;
  #ticksSinceInput = 0;
  #unlogged: LogEffect[] = [];
  #isOver = false;
  /**
   * A step's rows and effects, kept for a retry because the commit failed and one of the rows must outlive a reboot. No
   * further input is processed until the commit succeeds, except that a stop signal makes the bridge exit.
   */
  #held: UpstreamStep | null = null;

  constructor(private readonly parts: DriverParts) {}

  /** Processes an input. An input that arrives during a step is queued until that step has ended. */
  input(input: UpstreamInput): void {
    if (this.#isOver) return;
    if (this.#held !== null && input.kind === 'stopRequested') {
      return this.#perform({ kind: 'exit', code: ExitCode.tryAgain });
    }
    if (input.kind !== 'timePassed') {
      this.#ticksSinceInput = 0;
      if (this.#isIdle) this.#scheduleTick(false);
    }
    if (this.#held === null || input.kind !== 'timePassed') this.#inputs.push(input);
    if (this.#isStepping) return;
    this.#isStepping = true;
    try {
      const { upstream, now } = this.parts;
      if (this.#held !== null) this.#commitAndPerform(this.#held);
      while (this.#held === null && !this.#isOver) {
        const next = this.#inputs.shift();
        if (next === undefined) break;
        this.#commitAndPerform(upstream.step(next, now(), Math.random()));
      }
    } finally {
      this.#isStepping = false;
      if (this.#unlogged.length > 0) queueMicrotask(() => this.#logAll());
    }
  }

  stop(): void {
    this.#isOver = true;
    clearTimeout(this.#timer);
    this.#logAll();
  }

  #tick(): void {
    for (const input of this.parts.poll?.() ?? []) this.input(input);
    this.input({ kind: 'timePassed' });
    const hasNoWork = this.parts.afterTick?.() === true && this.#held === null;
    this.#ticksSinceInput += 1;
    if (!this.#isOver) this.#scheduleTick(hasNoWork && this.#ticksSinceInput * TICK_MS >= BUSY_AFTER_INPUT_MS);
  }

  #scheduleTick(isIdle: boolean): void {
    clearTimeout(this.#timer);
    this.#isIdle = isIdle;
    this.#timer = setTimeout(() => this.#tick(), isIdle ? IDLE_TICK_MS : TICK_MS);
  }

  #commitAndPerform(step: UpstreamStep): void {
    try {
      this.parts.journal.commit(step.rows);
    } catch (error) {
      if (this.#held === null) this.parts.log('error', 'journal.failed', { code: codeOf(error) });
      // The disk is probably full. The bridge can continue without rows that expire with a lease: only a restarted
      // bridge reads them, and the lease still fences the job. But if a row must outlive a reboot, hold back the step's
      // effects until the commit succeeds.
      if (step.rows.some((row) => row.validUntil === FOREVER)) {
        this.#held = step;
        return;
      }
    }
    this.#held = null;
    for (const effect of step.effects) this.#perform(effect);
  }

  #logAll(): void {
    const lines = this.#unlogged;
    this.#unlogged = [];
    for (const { level, event, fields } of lines) this.parts.log(level, event, fields);
  }

  #perform(effect: UpstreamEffect): void {
    const { link, work, model, onExit } = this.parts;
    switch (effect.kind) {
      case 'dial':
        return link.dial(effect.generation, effect.keep);
      case 'send':
        return link.send(effect.generation, effect.text);
      case 'ping':
        return link.ping(effect.generation, effect.mark);
      case 'httpGet':
        return link.get(effect.generation, effect.path);
      case 'closeLink':
        return link.close(effect.generation, effect.code, effect.reason);
      case 'destroyLink':
        return link.destroy(effect.generation);
      case 'listModels':
      case 'unloadModel':
      case 'callModel':
      case 'pauseCall':
      case 'resumeCall':
      case 'abortCall':
        return model?.perform(effect);
      case 'log':
        this.#unlogged.push(effect);
        return;
      case 'exit':
        this.stop();
        onExit(effect.code);
        return;
      default:
        work.perform(effect);
    }
  }
}
