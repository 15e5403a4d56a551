/**
 * Drives a simulated host through a seeded series of jobs, scripts, reloads, restarts, crashes and faults of the broker
 * and the disk, and ends it with a stop of some kind. host-properties.ts has the checks.
 */
import { SCRIPT_SAVE_MS } from '@reelhost/protocol/internal';
import type { Patience } from '../src/client/host/patience.js';
import { HostProperties } from './host-properties.js';
import { JOB_OPTIONS, ONCE, taskOf, type Work } from './simulated-programs.js';

const ACTIONS = 24;
/** The time for the host to settle. It outlasts a temporary fault, and the stop of a component that ignores SIGTERM. */
const SETTLE_MS = 15_000 + SCRIPT_SAVE_MS;
/** The time within which a stop must end. A stop waits five minutes for each step whose executor cannot start. */
const STOP_WITHIN_MS = 1_800_000;
/** How long a full disk may hold up the jobs that a stop waits for. */
const FULL_DISK_MS = 60_000;
const FAULTS = ['isDiskFull', 'isBrokerSlow'] as const;
const PATIENCES: readonly Patience[] = ['all', 'unrepeatable', 'none'];

/**
 * The initial version number of each configuration block, from which `textOf` builds the configuration. For most
 * blocks, version 0 omits the block, and a different version changes its process, so a reload must restart it.
 */
const FIRST_VERSIONS = {
  script: 1,
  plain: 1,
  a: 1,
  b: 1,
  ffmpeg: 1,
  one: 1,
  two: 1,
  bridge: 0,
  watch: 0,
  gpu: 0,
  idle: 0,
};
type Versions = typeof FIRST_VERSIONS;
const BLOCKS = Object.keys(FIRST_VERSIONS) as (keyof Versions)[];

export class RandomSupervision {
  readonly checks: HostProperties;
  /** The state of the random number generators, one for each topic, such as `actions` or `delay`. */
  readonly #series = new Map<string, number>();
  readonly #jobs: string[] = [];
  #versions: Versions;
  /** The chain of pending requests, because `up` serves one request after the other. */
  #requests: Promise<unknown> = Promise.resolve();

  constructor(private readonly seed: number) {
    this.checks = new HostProperties((limit, topic) => this.#below(limit, topic));
    this.#versions = { ...FIRST_VERSIONS, bridge: this.#below(2), gpu: this.#below(2), idle: this.#below(2) };
  }

  async run(): Promise<void> {
    const { checks } = this;
    const { host } = checks;
    try {
      checks.plan = host.planOf(textOf(this.#versions));
      host.start(textOf(this.#versions), this.#below(2) === 0);
      await host.pass(1 + this.#below(4_000));
      for (let action = 0; action < ACTIONS; action++) await this.#actAndWait();
      if (this.#below(3) === 0) await this.#settle();
      await this.#stop();
    } finally {
      checks.stops('none');
      await host.end();
    }
  }

  #below(limit: number, topic: string = 'actions'): number {
    const first = (): number => [...topic].reduce((sum, char) => Math.imul(sum, 31) + char.charCodeAt(0), this.seed);
    const state = ((this.#series.get(topic) ?? first()) + 0x9e3779b9) | 0;
    this.#series.set(topic, state);
    const mixed = Math.imul(state ^ (state >>> 16), 0x21f0aaad);
    return Math.floor(((Math.imul(mixed ^ (mixed >>> 15), 0x735a2d97) >>> 0) / 2 ** 32) * limit);
  }

  #pick<T>(some: readonly T[]): T {
    return some[this.#below(some.length)];
  }

  async #actAndWait(): Promise<void> {
    const dice = this.#below(100);
    if (dice < 30) this.#submit(false);
    else if (dice < 48) this.#submit(true);
    else if (dice < 68) this.#reload();
    else if (dice < 84) this.#restart();
    else if (dice < 94) this.#crash(this.#pick(this.checks.plan.parts).name, this.#below(6) === 0);
    else this.#disturb(this.#pick(FAULTS), this.#below(6_000));
    await this.checks.host.pass(this.#below(this.#pick([5, 300, 1_500])));
  }

  #submit(isScript: boolean): void {
    const { host, plan } = this.checks;
    const tasks = plan.parts.filter(({ executor }) => executor !== undefined && executor !== 'script').map(taskOf);
    const job = (task: string) => ({
      task: this.#below(2) === 0 && !task.includes('.') ? task + ONCE : task,
      ms: this.#below(2_500),
    });
    const { task, ms } = job(isScript ? 'script' : (this.#pick(tasks) ?? 'script'));
    const further = () => ({ ...job(this.#pick(tasks) ?? 'nothing'), isStep: this.#below(4) > 0 });
    const args: Work = { ms, next: Array.from({ length: isScript ? 1 + this.#below(3) : 0 }, further) };
    this.checks.note(`> submit ${task} ${JSON.stringify(args)}`);
    if (host.broker.isUp) this.#jobs.push(host.broker.ask('enqueue', { task, args, options: JOB_OPTIONS }).job_id);
  }

  #reload(): void {
    const { checks } = this;
    const change = Array.from({ length: 1 + this.#below(3) }, () => [this.#pick(BLOCKS), this.#below(4)]);
    const isRefused = this.#below(12) === 0;
    this.#request(`reload ${change.join(' ')}`, async () => {
      const { plan, host } = checks;
      const versions = { ...this.#versions, ...Object.fromEntries(change) };
      // Simulate a refused policy only if the broker replies promptly. A broker that is down or slow would refuse it
      // only after `up` has accepted the reload.
      host.isPolicyRefused = isRefused && host.broker.isUp && !host.isBrokerSlow;
      await checks.reload(textOf(versions));
      if (host.isPolicyRefused) checks.troubleAt = Date.now();
      host.isPolicyRefused = false;
      if (checks.plan !== plan) this.#versions = versions;
    });
  }

  #restart(): void {
    const { checks } = this;
    const [{ name }, patience] = [this.#pick(checks.plan.parts), this.#pick(PATIENCES)];
    this.#request(`restart ${name} ${patience}`, () => {
      if (checks.stop === undefined) checks.restarts(name, patience);
      if (name === 'broker') checks.troubleAt = Date.now();
      return checks.host.request({ type: 'restart', name, patience });
    });
  }

  /** Sends a request after the earlier ones. A refusal is only noted in the trace, and is no violation. */
  #request(text: string, send: () => Promise<unknown>): void {
    const { checks } = this;
    const begin = (): Promise<unknown> | undefined => {
      checks.note(`> ${text}`);
      return checks.host.exitCode === undefined ? send() : undefined;
    };
    this.#requests = this.#requests.then(begin).catch(({ message }) => checks.note(message));
  }

  #crash(name: string, isPersistent: boolean): void {
    const { checks } = this;
    checks.note(`> crash ${name}${isPersistent ? ' at each start' : ''}`);
    if (isPersistent) checks.host.broken.add(name);
    if (name === 'broker') checks.troubleAt = Date.now();
    for (const { plan, pid } of checks.host.programs) if (plan.name === name) checks.host.kill(pid);
  }

  #disturb(fault: (typeof FAULTS)[number], ms: number): void {
    const { checks } = this;
    checks.note(`> ${fault} for ${ms}`);
    if (checks.host[fault]) return;
    checks.host[fault] = true;
    setTimeout(() => {
      checks.host[fault] = false;
      checks.troubleAt = Date.now();
    }, ms);
  }

  async #settle(): Promise<void> {
    const { checks } = this;
    checks.host.broken.clear();
    await checks.host.pass(SETTLE_MS);
    // Cancel all jobs, because a script may wait for ever for a task that a reload has removed, and would then keep its
    // own executor from stopping.
    for (const id of checks.host.broker.isUp ? this.#jobs : []) checks.host.broker.ask('cancel', { job_id: id });
    await checks.host.pass(SETTLE_MS);
    if (checks.stop === undefined) checks.checkSettled();
    for (let action = 0; action < 3; action++) this.#submit(action > 0);
    await checks.host.pass(this.#below(2_000));
  }

  async #stop(): Promise<void> {
    const { checks } = this;
    const { host } = checks;
    // For three seeds in eight, inject a fault that does not clear by itself during the stop.
    if (this.seed % 8 === 3) this.#disturb('isDiskFull', 2 * STOP_WITHIN_MS);
    if (this.seed % 8 === 5) this.#disturb('isBrokerSlow', 2 * STOP_WITHIN_MS);
    if (this.seed % 8 === 7) this.#crash('broker', true);
    const kind = this.#pick(['drain', 'drain', 'drain', 'stop', 'SIGINT', 'SIGTERM'] as const);
    if (kind === 'SIGINT' || kind === 'SIGTERM') this.#signal(kind);
    else
      this.#request(kind, () => {
        if (checks.stop === undefined) checks.stops(kind === 'drain' ? 'all' : 'unrepeatable');
        return host.request({ type: kind, by: 'the test' });
      });
    for (let action = 0; action < 4; action++) await this.#actAndWait();
    if (this.#below(6) === 0) this.#signal('SIGINT');
    await this.#awaitExit(FULL_DISK_MS);
    // Free the disk if jobs still run. A job may be waiting for an executor that cannot start until a new policy is
    // written, and the stop is right to wait for that job.
    if (host.isDiskFull && [...host.programs].some(({ runs }) => runs.size > 0) && checks.stop?.patience !== 'none') {
      checks.note('> the disk has room again');
      host.isDiskFull = false;
      checks.troubleAt = Date.now();
    }
    await this.#awaitExit(STOP_WITHIN_MS);
    checks.checkStopped();
  }

  async #awaitExit(withinMs: number): Promise<void> {
    const { host } = this.checks;
    for (let ms = 0; ms < withinMs && host.exitCode === undefined; ms += 1_000) await host.pass(1_000);
  }

  #signal(name: 'SIGINT' | 'SIGTERM'): void {
    const { checks } = this;
    checks.note(`> ${name}`);
    checks.stops(name === 'SIGINT' && checks.stop === undefined ? 'unrepeatable' : 'none');
    checks.host.signal(name);
  }
}

function textOf({ script, plain, a, b, ffmpeg, one, two, bridge, watch, gpu, idle }: Versions): string {
  const block = (table: string, name: string, version: number, more: string = ''): string | number =>
    version &&
    `[[${table}]]\nname = "${name}"\ncommand = ["x", "${version}"]\ncpu_priority = "normal"\nstop_sec = 1\n${more}`;
  return [
    `idle_stop_sec = ${idle % 2}`,
    '[restart]\nmax_deaths = 3',
    `[resources]\ngpu = ${JSON.stringify(gpu < 3 ? ['0'] : ['0', '1'])}`,
    block('executor', 'script', script + 1),
    block('executor', 'plain', plain),
    block('executor', 'a', a, 'uses = ["gpu"]\nresident = true'),
    block('executor', 'b', b, `uses = ["gpu"]\nresident = ${b < 3}`),
    ffmpeg && `[[executor]]\nname = "ffmpeg"\nstop_sec = ${ffmpeg}`,
    block('task', 'one', one),
    block('task', 'two', two),
    bridge === 1 && '[bridge]\ngateway = "wss://g.invalid/v1/connect"\ndevice_id = "d"\ndevice_key = "/k"',
    watch && `[[watch]]\nfolder = "/in"\nout = "/out${watch}"\npreset = "audio"`,
  ]
    .filter(Boolean)
    .join('\n');
}
