/**
 * Runs the bridge's core on a manual clock: tests feed inputs, advance time, and read what was sent. The rig reads
 * every sent message as a gateway would. So a message that breaks the specification fails the test.
 */

import {
  type Auth,
  type GatewayDraft,
  type RunnerMessage,
  readInbound,
  writeOutbound,
} from '@reelhost/reelbolt-protocol';
import type { JournalRow, UpstreamEffect, UpstreamInput } from '../../../core/upstream.js';
import type { OpOutcome, OpRef, RegisteredRuntime } from '../../../core/work.js';
import { BridgeState, DEFAULT_SETTINGS, readRow, type Settings, step } from './index.js';

export const JOB = '00000000-0000-4000-8000-00000000000a';
export const SESSION = '00000000-0000-4000-8000-00000000000b';
export const TOKEN = 'FIXTURE.job.token';
const TICK_MS = 50;

/** Returns the broker's reference to an op of the test job `JOB`. */
export function refOf(opId: string, epoch = 1): OpRef {
  return { jobId: JOB, epoch, localId: SESSION, opId };
}

export function media(ffmpegVersion = '7.0.2'): RegisteredRuntime {
  const attributes = { ffmpegVersion, fontsetVersion: '2026.07', maxOutputBytes: 4 * 1024 ** 3 };
  return {
    tasks: { 'reelbolt.video.analyze.extract.v1': { attributes }, 'reelbolt.video.compile.v1': { attributes } },
  };
}

type WithoutEnvelope<T> = T extends { type: infer K; payload: infer P }
  ? { type: K; payload: P; jobId?: string; sessionId?: string }
  : never;
export type GatewaySays = WithoutEnvelope<GatewayDraft>;

export class Rig {
  now = 1_000_000;
  /** The gateway answers each heartbeat at once. */
  answering = false;
  /** The gateway that `welcome` and `assign` imitate. */
  gatewayKind: 'reelhost' | 'reelbolt' = 'reelhost';
  random = 0.5;
  auth: Auth | null = { kind: 'pool', credential: 'FIXTURE-credential', workerName: 'w' };
  readonly state: BridgeState;
  readonly effects: UpstreamEffect[] = [];
  readonly records: JournalRow[] = [];
  readonly sent: { message: RunnerMessage; at: number; generation: number }[] = [];
  #ids = 0;

  constructor(settings: Partial<Settings> = {}, rows: string[] = [], paused = false) {
    const all = {
      ...DEFAULT_SETTINGS,
      agentVersion: '0.1.0',
      os: 'linux' as const,
      arch: 'amd64' as const,
      kind: 'device' as const,
      identity: 'device "device-1" with the public key FIXTURE',
      instance: '00000000-0000-4000-8000-000000000000',
      ...settings,
    };
    this.state = new BridgeState(all, rows.map(readRow), paused, this.now);
  }

  input(input: UpstreamInput): this {
    const proven = input.kind === 'linkUpgraded' ? { ...input, auth: this.auth } : input;
    const { rows, effects } = step(this.state, proven, this.now, this.random);
    this.records.push(...rows);
    for (const effect of effects) {
      this.effects.push(effect);
      if (effect.kind !== 'send') continue;
      const inbound = readInbound(effect.text, 'runnerToGateway');
      if (inbound.kind !== 'message') throw new Error(`a gateway could not read ${effect.text.slice(0, 200)}`);
      this.sent.push({ message: inbound.message, at: this.now, generation: effect.generation });
    }
    const hasBeaten = effects.some((effect) => effect.kind === 'send' && effect.text.includes('"type":"heartbeat"'));
    return hasBeaten && this.answering ? this.answer() : this;
  }

  /** Advances the clock, and sends `timePassed` at least as often as the driver does. */
  advance(ms: number): this {
    const end = this.now + ms;
    while (this.now + TICK_MS < end) {
      this.now += TICK_MS;
      this.input({ kind: 'timePassed' });
    }
    this.now = end;
    return this.input({ kind: 'timePassed' });
  }

  /** Advances the clock without a tick, as if the process had stalled. */
  sleep(ms: number): this {
    this.now += ms;
    return this;
  }

  /** Simulates an instant restart, and returns a new rig that is restored from this one's journal rows. */
  reborn(): Rig {
    const rows = [...new Map(this.records.map((row) => [row.id, row])).values()].filter((row) => row.text !== null);
    const next = new Rig(
      {},
      rows.map((row) => row.text ?? ''),
    );
    next.now = this.now;
    next.gatewayKind = this.gatewayKind;
    next.records.push(...rows);
    return next;
  }

  get generation(): number {
    return this.state.generation;
  }

  #newId(): string {
    this.#ids += 1;
    return `gw-${this.#ids}`;
  }

  /** Delivers a message from the gateway, encoded and decoded as on the wire. */
  gateway(says: GatewaySays, id = this.#newId(), generation = this.generation): this {
    const written = writeOutbound({ ...says, id } as GatewayDraft, 'gatewayToRunner');
    if (!written.ok) throw new Error(`the test's gateway breaks the specification: ${written.detail}`);
    return this.text(written.text, generation);
  }

  text(text: string, generation = this.generation): this {
    return this.input({ kind: 'textReceived', generation, data: new TextEncoder().encode(text) });
  }

  brokerUp(runtimes: RegisteredRuntime[] = [media()]): this {
    return this.input({ kind: 'brokerConnected' }).input({ kind: 'runtimesChanged', runtimes });
  }

  welcome(
    resumed: { jobId: string; leaseEpoch: number }[] = [],
    more: {
      minAgentVersion?: string;
      heartbeatSec?: number;
      deadAfterSec?: number;
      maxInlineBytes?: number;
      software?: string;
      gatewayInstance?: string;
    } = {},
  ): this {
    this.input({ kind: 'linkUpgraded', generation: this.state.dials, skewMs: 0 });
    return this.gateway(
      {
        type: 'welcome',
        payload: {
          runnerId: 'runner-1',
          kind: 'Desktop',
          orgId: 'org-1',
          protocolVersion: '1.0',
          heartbeatSec: 15,
          deadAfterSec: 45,
          maxInlineBytes: 4_194_304,
          gatewayInstance: 'gw-a',
          serverTime: '2026-07-01T00:00:00Z',
          ...(this.gatewayKind === 'reelhost' && { software: 'reelhost-gateway' }),
          resumed,
          ...more,
        },
      },
      undefined,
      this.state.dials,
    );
  }

  atReelBolt(): this {
    this.gatewayKind = 'reelbolt';
    return this.connected();
  }

  connected(): this {
    return this.brokerUp().welcome();
  }

  assign(
    over: {
      jobId?: string;
      leaseEpoch?: number;
      jobType?: string;
      stepId?: string;
      timeoutSec?: number;
      requires?: object;
      maxOutputBytes?: number;
      idleTimeoutSec?: number;
    } = {},
    id = 'assign-1',
  ): this {
    return this.gateway(
      {
        type: 'assign',
        jobId: over.jobId ?? JOB,
        ...(this.gatewayKind === 'reelbolt' && { sessionId: SESSION }),
        payload: {
          jobType: over.jobType ?? 'video.compile',
          leaseEpoch: over.leaseEpoch ?? 1,
          jobToken: TOKEN,
          attempt: 1,
          timeoutSec: over.timeoutSec ?? 3_600,
          limits: { maxOutputBytes: over.maxOutputBytes ?? 1_000, idleTimeoutSec: over.idleTimeoutSec ?? 1_800 },
          requires: { ...over.requires },
          spec: { executionId: 'e', stepId: over.stepId ?? 's', mode: 'Reencode' },
          orgId: 'org-1',
        },
      },
      id,
    );
  }

  /** Assigns a job, and lets the broker's probe succeed. */
  held(over: Parameters<Rig['assign']>[0] = {}): this {
    this.assign(over);
    return this.input({ kind: 'brokerProbed', jobId: over?.jobId ?? JOB, epoch: over?.leaseEpoch ?? 1, alive: true });
  }

  op(
    opId: string,
    op = 'ffmpeg',
    over: { args?: Record<string, unknown>; timeoutSec?: number; sessionId?: string; jobId?: string } = {},
  ): this {
    return this.gateway({
      type: 'op.request',
      jobId: over.jobId ?? JOB,
      sessionId: over.sessionId ?? SESSION,
      payload: { opId, op, args: over.args ?? {}, timeoutSec: over.timeoutSec ?? 60 },
    });
  }

  sessionOpened(jobId = JOB, epoch = 1, localId = SESSION): this {
    return this.input({ kind: 'sessionOpened', ref: { jobId, epoch, localId }, dir: `/sessions/${localId}` });
  }

  /** Requests an op, and opens its session if needed, so that the op is enqueued. */
  running(opId: string, op = 'ffmpeg', over: Parameters<Rig['op']>[2] = {}): this {
    this.op(opId, op, over);
    if (this.state.jobs.get(JOB)?.session?.state === 'opening') this.sessionOpened();
    return this;
  }

  settled(opId: string, resultText = '{"exitCode":0}', epoch = 1): this {
    return this.#outcome(refOf(opId, epoch), { ok: true, resultText });
  }

  failedOp(opId: string, code: string, retryable = false): this {
    return this.#outcome(refOf(opId), { ok: false, code, message: code, retryable });
  }

  #outcome(ref: OpRef, outcome: OpOutcome): this {
    return this.input({ kind: 'opSettled', ref, outcome, conflict: false });
  }

  /** Delivers the broker's reply to the lookup of an earlier op. */
  recalled(opId: string, outcome: OpOutcome | null): this {
    return this.input({ kind: 'opRecalled', ref: refOf(opId), outcome });
  }

  /** The gateway answers the oldest heartbeat. */
  answer(leases: { jobId: string; ok: boolean }[] = []): this {
    return this.gateway({ type: 'heartbeat', payload: { serverTime: '2026-07-01T00:00:00Z', leases } });
  }

  closed(code = 1006, reason = ''): this {
    return this.input({ kind: 'linkClosed', generation: this.generation, code, reason });
  }

  sessionGone(localId = SESSION, gone = true): this {
    return this.input({ kind: 'sessionClosed', localId, gone });
  }

  of<T extends RunnerMessage['type']>(type: T): Extract<RunnerMessage, { type: T }>[] {
    return this.sent
      .map((one) => one.message)
      .filter((message): message is Extract<RunnerMessage, { type: T }> => message.type === type);
  }

  /** From now on the gateway answers each heartbeat at once. */
  answered(): this {
    this.answering = true;
    return this;
  }

  /** Types sent since the last call of `mark`, without `hello`. */
  get types(): string[] {
    return this.sent
      .slice(this.#mark)
      .map((one) => one.message.type)
      .filter((type) => type !== 'hello');
  }

  mark(): this {
    this.#mark = this.sent.length;
    this.#effectMark = this.effects.length;
    return this;
  }
  #mark = 0;
  #effectMark = 0;

  /** The effects of one kind since the test last called `mark()`. */
  did<K extends UpstreamEffect['kind']>(kind: K): Extract<UpstreamEffect, { kind: K }>[] {
    return this.effects
      .slice(this.#effectMark)
      .filter((effect): effect is Extract<UpstreamEffect, { kind: K }> => effect.kind === kind);
  }

  /** Milliseconds until the next dial; 0 when it is being dialled. */
  get redialIn(): number {
    const { link } = this.state;
    return link.phase === 'down' ? link.redialAt - this.now : 0;
  }
}
