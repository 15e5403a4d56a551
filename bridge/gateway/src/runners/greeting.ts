/**
 * Performs the handshake: checks a hello's version, shape, credential and dial rate, and then sends the welcome. A
 * failed check uses the specification's close code. For a refused credential, the client gets a general reason and the
 * log gets the exact one. A runner's new connection replaces its old one.
 */
import {
  type Capabilities,
  CLOSE_CODES,
  CONTAINER_JOB_TYPE,
  compareVersions,
  type Hello,
  isJsonObject,
  MAX_PAYLOAD_BYTES,
  PROTOCOL_VERSION,
  sameMajor,
} from '@reelhost/reelbolt-protocol';
import { GATEWAY_SOFTWARE } from '@reelhost/reelbolt-protocol/internal';
import { checkCredential, type Dialled } from '../auth/credentials.js';
import type { PoolCredentials } from '../auth/pool-credentials.js';
import type { Context } from '../context.js';
import type { RunnerIdentity } from '../core/routing.js';
import { type JobsInHand, resumedHold } from '../jobs/jobs-in-hand.js';
import type { Availability } from '../store/availability.js';
import { DatabaseAway, UNSTORABLE } from '../store/database.js';
import type { Listed, Resumed } from '../store/links.js';
import type { Job } from '../store/rows.js';
import { TRY_LATER } from './backlog.js';
import type { Connection, FromRunner } from './connection.js';
import { SPARE_JOBS } from './conversation.js';
import type { Runners } from './runners.js';

const MINUTE_MS = 60_000;
/** The maximum number of slots of one runner. A higher number in a hello is reduced to this. */
const MOST_SLOTS = 1_000;
const MOST_OFFERS = 256;
/**
 * The maximum length of a runner's capabilities as JSON, because the fleet view reads those of thousands of runners.
 * Typical ones have up to 10,000 characters.
 */
const LONGEST_CAPABILITIES = 32_768;

interface GreeterParts extends Context {
  readonly runners: Runners;
  readonly availability: Availability;
  readonly jobsInHand: JobsInHand;
  readonly pool: PoolCredentials;
}

/** Performs the handshakes of one gateway. */
export class Greeter {
  /** Capabilities by their JSON text, so that identical runners share one object. */
  readonly #offers = new Map<string, Capabilities>();
  /** The times of the last minute's authenticated hellos, by runner key. */
  readonly #dials = new Map<string, number[]>();

  constructor(
    private readonly parts: GreeterParts,
    private readonly dialled: Omit<Dialled, 'now' | 'host'>,
    private readonly beforeWelcome: () => Promise<void>,
  ) {}

  /** Welcomes the runner or closes the connection. */
  async greet(connection: Connection, frame: FromRunner, text: string): Promise<void> {
    if (!speaksOurVersion(text)) {
      connection.close(
        CLOSE_CODES.badHello,
        'unsupported protocol version',
        `supported protocol versions: ${PROTOCOL_VERSION}`,
      );
      return;
    }
    if (frame.kind !== 'message' || frame.message.type !== 'hello') {
      // A malformed signature is refused like a wrong one.
      const isForged = frame.kind === 'malformed' && frame.field === 'auth.sig';
      const code = isForged ? CLOSE_CODES.unauthenticated : (frame.kind === 'malformed' && frame.closeCode) || 4400;
      connection.close(code, isForged ? 'unauthenticated' : 'the first message must be a well-formed hello');
      return;
    }
    const hello = frame.message.payload;
    const flaw = flawOf(hello);
    if (flaw !== undefined) {
      connection.close(CLOSE_CODES.badHello, flaw);
      return;
    }
    try {
      await this.#admit(connection, hello);
    } catch (cause) {
      if (!(cause instanceof DatabaseAway)) throw cause;
      const back = this.parts.availability.note(cause);
      const close = (): void => connection.close(TRY_LATER, 'try again later');
      if (await this.#admitWhileLocked(connection, hello)) void back.then(close);
      else close();
    }
  }

  /** Forgets runners that have not dialled lately. */
  tidy(): void {
    const since = this.parts.clock.now() - MINUTE_MS;
    for (const [key, times] of this.#dials) if ((times.at(-1) ?? 0) <= since) this.#dials.delete(key);
  }

  async #admit(connection: Connection, { auth, capabilities, running = [], superseded = 0 }: Hello): Promise<void> {
    const { store, clock, log, limits } = this.parts;
    const dialled = { ...this.dialled, now: clock.now(), host: connection.stranger?.host ?? '' };
    const verdict = await checkCredential(auth, store.links, dialled);
    if (!verdict.ok) {
      log('warn', 'hello.refused', { connection: connection.id, code: verdict.code, why: verdict.why });
      connection.close(verdict.code, verdict.code === CLOSE_CODES.forbidden ? 'forbidden' : 'unauthenticated');
      return;
    }
    const { identity } = verdict;
    // Count only authenticated hellos, or anyone could lock out a runner by dialling in its name.
    if (this.#tooOften(identity.key)) {
      connection.close(CLOSE_CODES.rateLimited, 'rate limited');
      return;
    }
    if (superseded > 0) {
      log('warn', 'runner.shared_key', { runnerId: identity.runnerId });
      await store.links.noteSharedKey(identity.key, clock.now());
    }
    // Read the number of the runner's latest connection before checking the hello's age, so that a stall of this
    // process cannot make an old hello replace a newer connection. The age check catches a stall before this read.
    // After a later stall, `links.open` refuses the hello if the number has changed.
    const replaces = await store.links.latest(identity.key);
    if (clock.now() - connection.openedAt > limits.helloWithinMs) {
      // The hello is too old, so this process must have stalled. The runner has probably connected to another gateway
      // since, and accepting this hello would replace that newer connection.
      connection.close(TRY_LATER, 'try again later');
      return;
    }
    await this.beforeWelcome();
    if (connection.isOver) return;
    const offer = JSON.stringify(capabilities);
    const now = clock.now();
    const leases = { overAt: this.parts.availability.leasesOverAt, until: now + limits.leaseMs };
    const { link, resumed } = await store.links.open(identity, offer, running, now, leases, replaces);
    if (link === 0) {
      log('info', 'hello.stale', { runnerId: identity.runnerId, connection: connection.id });
      connection.close(TRY_LATER, 'try again later');
      return;
    }
    if (connection.isOver) {
      await store.links.closed(identity.key, link, clock.now());
      return;
    }
    const older = this.parts.runners.ofKey(identity.key);
    const isOlder = (older?.welcomed?.link ?? 0) > link;
    (isOlder ? connection : older)?.close(CLOSE_CODES.superseded, 'superseded by a newer connection');
    if (isOlder) return;
    const minimum = limits.minAgentVersion;
    connection.welcome({
      identity,
      capabilities: this.#shared(offer, capabilities),
      link,
      since: clock.now(),
      poolCredential: auth.kind === 'pool' ? this.parts.pool.known(auth.credential) : undefined,
      isOutdated: minimum !== undefined && compareVersions(capabilities.agentVersion, minimum) < 0,
    });
    this.parts.runners.add(identity.key, connection);
    await this.#resume(connection, identity, link, { running, resumed });
  }

  /**
   * Welcomes a runner without writing to the database, while another process holds SQLite's write lock. A gateway that
   * stalls during a write keeps that lock, so its runners could otherwise not reconnect before their leases expire. The
   * connection is not stored, and gets no new job and no op. It serves only heartbeats until the lock is released, and
   * then the runner must reconnect. Returns whether the runner was welcomed, which happens only if it still holds a
   * job.
   */
  async #admitWhileLocked(connection: Connection, { auth, capabilities, running = [] }: Hello): Promise<boolean> {
    const { store, clock, limits, log, availability } = this.parts;
    if (!availability.isLocked || !availability.isVouching || connection.welcomed !== undefined) return false;
    const now = clock.now();
    const verdict = await checkCredential(
      auth,
      { device: (id) => store.links.device(id), useNonce: (id, nonce) => store.links.isNewNonce(id, nonce) },
      { ...this.dialled, now, host: connection.stranger?.host ?? '' },
    );
    if (!verdict.ok) return false;
    const { identity } = verdict;
    const jobs = await Promise.all(running.map(({ jobId }) => store.jobs.read(jobId)));
    const kept = jobs
      .filter((job, at): job is Job => job?.runnerKey === identity.key && job.leaseEpoch === running[at]?.leaseEpoch)
      .filter((job) => job.finishedAt === null && job.cancelReason === null);
    // Apply the dial rate limit only to devices, because `#admit` has already counted a pool worker's hello. For a
    // device, `#admit` failed before counting, when it tried to store the nonce.
    if (kept.length === 0 || connection.isOver || (auth.kind !== 'pool' && this.#tooOften(identity.key))) return false;
    connection.isPaused = true;
    connection.welcome({ identity, capabilities, link: 0, since: now, poolCredential: undefined, isOutdated: false });
    for (const job of kept) connection.take(resumedHold({ ...job, leaseExpiresAt: now + limits.leaseMs }, 0, now));
    this.#sendWelcome(connection, identity, kept);
    log('warn', 'runner.vouched', { runnerId: identity.runnerId, connection: connection.id, resumed: kept.length });
    return true;
  }

  async #resume(
    connection: Connection,
    identity: RunnerIdentity,
    link: number,
    { running, resumed }: { running: readonly Listed[]; resumed: readonly Resumed[] },
  ): Promise<void> {
    const { log, jobsInHand } = this.parts;
    const kept = resumed.filter((job) => job.cancelReason === null);
    this.#sendWelcome(connection, identity, kept);
    for (const job of resumed) jobsInHand.resume(connection, job, link);
    const isKnown = new Set(resumed.map((job) => job.id));
    const refused = running.filter((job) => !isKnown.has(job.jobId));
    for (const job of refused) await jobsInHand.refuse(connection, job);
    const { runnerId } = identity;
    log('info', 'runner.welcomed', {
      runnerId,
      connection: connection.id,
      resumed: kept.length,
      refused: refused.length,
    });
  }

  #sendWelcome(connection: Connection, identity: RunnerIdentity, kept: readonly Resumed[]): void {
    const { clock, limits } = this.parts;
    connection.send({
      type: 'welcome',
      payload: {
        runnerId: identity.runnerId,
        kind: identity.kind,
        orgId: identity.orgId,
        protocolVersion: PROTOCOL_VERSION,
        heartbeatSec: limits.heartbeatEveryMs / 1000,
        deadAfterSec: limits.deadAfterMs / 1000,
        maxInlineBytes: MAX_PAYLOAD_BYTES,
        gatewayInstance: this.parts.store.instance,
        software: GATEWAY_SOFTWARE,
        serverTime: new Date(clock.now()).toISOString(),
        resumed: kept.map((job) => ({ jobId: job.id, leaseEpoch: job.leaseEpoch })),
        ...(limits.minAgentVersion === undefined ? {} : { minAgentVersion: limits.minAgentVersion }),
      },
    });
  }

  #shared(offer: string, capabilities: Capabilities): Capabilities {
    const known = this.#offers.get(offer);
    if (known !== undefined) return known;
    if (this.#offers.size === MOST_OFFERS) this.#offers.clear();
    const own = { ...capabilities, slots: Math.min(capabilities.slots, MOST_SLOTS) };
    this.#offers.set(offer, own);
    return own;
  }

  #tooOften(key: string): boolean {
    const now = this.parts.clock.now();
    const recent = (this.#dials.get(key) ?? []).filter((at) => at > now - MINUTE_MS);
    recent.push(now);
    this.#dials.set(key, recent.slice(-this.parts.limits.maxDialsPerMinute - 1));
    return recent.length > this.parts.limits.maxDialsPerMinute;
  }
}

/**
 * Returns false only for a hello of another major version. The rest of the hello is not validated, because another
 * version may have another format.
 */
function speaksOurVersion(text: string): boolean {
  try {
    const { type, payload }: { type?: unknown; payload?: unknown } = JSON.parse(text);
    const version = isJsonObject(payload) ? payload['protocolVersion'] : undefined;
    const isVersion = typeof version === 'string' && /^\d+\.\d+$/.test(version);
    return type !== 'hello' || !isVersion || sameMajor(version, PROTOCOL_VERSION);
  } catch {
    return true;
  }
}

/** Returns why a well-formed hello is invalid, or undefined if it is valid. */
function flawOf({ auth, capabilities, running = [] }: Hello): string | undefined {
  const { container, jobTypes, runtimeImageDigest, slots } = capabilities;
  // A runner without a container runtime must not offer workspace sessions or name a runtime image (specification:
  // Capabilities, rules).
  const canContain = container !== 'none' || (runtimeImageDigest === null && !jobTypes.includes(CONTAINER_JOB_TYPE));
  if (!canContain) return 'the capabilities contradict each other';
  if (JSON.stringify(capabilities).length > LONGEST_CAPABILITIES) return 'the capabilities are too long';
  if (running.length > Math.min(slots, MOST_SLOTS) + SPARE_JOBS) return 'more jobs than slots';
  return auth.kind === 'pool' && UNSTORABLE.test(auth.workerName)
    ? 'the worker name contains invalid characters'
    : undefined;
}
