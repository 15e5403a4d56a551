/**
 * Drives the core through a seeded series of jobs, steps, clients' holds, pauses and crashes beside three resident
 * executors, whose supervisor acts late. The checks use what the simulated processes really hold.
 */
import assert from 'node:assert/strict';
import { countShares, fits } from '../src/core/model/shares.js';
import { ResidentHost } from './resident-host.js';

interface Work {
  readonly ids: { readonly reservation_id: string; readonly execution_id: string };
  readonly job_id: string;
  /** Beyond those of its process. */
  readonly units: readonly string[];
  readonly exclusive: boolean;
  readonly steps: string[];
  wanted: boolean;
}

interface Process {
  readonly pid: number;
  readonly units: readonly string[];
  readonly work: Work[];
  connection: number | null;
}

const RESIDENTS = ['a', 'b', 'c'];
const NAMES = [...RESIDENTS, 'encode', 'script'];
const DAY_MS = 86_400_000;

export class RandomResidents {
  starts = 0;
  loads = 0;
  readonly #host: ResidentHost;
  readonly #gpus: readonly string[];
  readonly #processes = new Map<string, Process>();
  /** By job id. */
  readonly #parents = new Map<string, string | undefined>();
  #relay: 'idle' | 'waiting' | 'holding' = 'idle';
  #pids = 1;
  #checked = 0;

  /** `turns`: the `turn_ms` of some executors. `shares`: a list of units with repeats. */
  constructor(
    private seed: number,
    turns: Readonly<Record<string, number>> = {},
    private readonly shares?: readonly string[],
  ) {
    this.#gpus = shares ?? ['0', '1', '2'].slice(0, 1 + (seed % 3));
    const residents = { a: {}, b: { idle_stop_ms: 2_000 }, c: { uses: { gpu: Math.min(2, this.#gpus.length) } } };
    this.#host = new ResidentHost(residents, { units: { gpu: this.#gpus, disk: ['d'] } });
    for (const [name, turn_ms] of Object.entries(turns)) this.#host.setRules(name, { turn_ms });
    this.#host.alive.add(1);
  }

  run(steps: number): void {
    // A step of a task that no executor has ever registered waits for one, as on any host.
    for (let round = 0; round < 12; round++) {
      for (const name of NAMES) this.#supervise(name);
      this.#host.pass(400);
    }
    for (let step = 0; step < steps; step++) {
      this.#act();
      this.#observe();
    }
    this.#drain();
  }

  #below(n: number): number {
    this.seed = (Math.imul(this.seed, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((this.seed / 2 ** 32) * n);
  }

  #act(): void {
    const host = this.#host;
    const name = NAMES[this.#below(NAMES.length)];
    const dice = this.#below(100);
    if (dice < 8) this.#submit(name);
    else if (dice < 18) this.#addStep(name);
    else if (dice < 58) this.#supervise(name);
    else if (dice < 76) this.#report(name);
    else if (dice < 88) host.pass(this.#below(900));
    else if (dice < 92) this.#relayRequest();
    else if (dice < 94)
      host.ask('cancel', { job_id: [...this.#parents.keys()].at(-1 - this.#below(6)) ?? 'f'.repeat(32) });
    else if (dice < 96) host.pause(this.#below(3) === 0);
    else if (dice < 99) this.#exit(name, dice < 98 ? { start_id: undefined } : { resident_id: host.newId() });
    else {
      host.crash();
      for (const process of this.#processes.values()) process.connection = null;
      if (this.#relay !== 'holding') host.ask('release', { hold_id: 'relay' });
    }
  }

  #submit(task: string, step: { parent?: string; step?: string } = {}): string | undefined {
    const usual = task === 'encode' ? { gpu: 1 } : {};
    const uses = [{ disk: 1 }, { gpu: 1 + this.#below(this.#gpus.length) }][this.#below(6)] ?? usual;
    const priority = step.parent === undefined ? Number(this.#below(5) === 0) : undefined;
    const options = { uses, priority, exclusive: this.#below(15) === 0, timeout_ms: DAY_MS, ...step };
    const { job_id } = this.#host.ask('enqueue', { task, args: {}, options });
    if (job_id !== undefined) this.#parents.set(job_id, step.parent);
    return job_id;
  }

  #addStep(task: string): void {
    const all = [...this.#processes.values()].flatMap(({ work }) => work);
    const parent = all[this.#below(all.length + 1)];
    const id = parent && this.#submit(task, { parent: parent.job_id, step: this.#host.newId() });
    if (id !== undefined) parent.steps.push(id);
  }

  /** Does the next thing that the supervisor or the process has to do. */
  #supervise(name: string): void {
    const host = this.#host;
    const process = this.#processes.get(name);
    const rules = host.policy.executors[name];
    const load = host.loads.find(({ start_id }) => start_id === rules?.start_id);
    if (rules !== undefined && rules.start_id === undefined) host.setRules(name, { start_id: host.newId() });
    else if (load?.state === 'unloading') {
      assert(!process?.work.length, 'an executor was stopped in a job');
      this.#exit(name);
    } else if (process?.connection === null) this.#connect(name, process);
    else if (process === undefined && (rules === undefined || load !== undefined)) {
      this.#processes.set(name, { pid: ++this.#pids, units: load?.units.gpu ?? [], work: [], connection: null });
      host.alive.add(this.#pids);
      if (load === undefined) return;
      assert.equal(load.units.gpu.length, this.#fewestUnits(rules.uses.gpu ?? 1), 'a process did not learn its units');
      this.loads++;
    }
  }

  #connect(name: string, process: Process): void {
    const { pid, work } = process;
    const resume = work.map(({ ids, job_id }) => ({ ...ids, job_id, state: 'running' }));
    process.connection = this.#host.executor(name, { pid, max_concurrency: name === 'a' ? 1 : 2, resume });
    for (const [at, { wanted }] of this.#host.greetings.get(process.connection).resume.entries())
      work[at].wanted = wanted;
  }

  #exit(name: string, rules: object = {}): void {
    const process = this.#processes.get(name);
    this.#processes.delete(name);
    this.#host.alive.delete(process?.pid);
    this.#host.disconnect(process?.connection);
    if (RESIDENTS.includes(name)) this.#host.setRules(name, { start_id: this.#host.newId(), ...rules });
  }

  /** A job ends only after its steps. */
  #report(name: string): void {
    const process = this.#processes.get(name);
    if (process?.connection == null) return;
    const { connection, work } = process;
    const at = work.findIndex(({ steps }) => steps.every((id) => this.#host.job(id).completed_at !== null));
    if (at < 0) return;
    const [{ ids, wanted }] = work.splice(at, 1);
    if (wanted) return void this.#host.request(connection, 'succeeded', ids);
    // A new connection shows that unwanted work has ended.
    this.#host.disconnect(connection);
    process.connection = null;
  }

  #relayRequest(): void {
    if (this.#relay === 'holding') {
      this.#relay = 'idle';
      return void this.#host.ask('release', { hold_id: 'relay' });
    }
    const wish = { uses: { gpu: 1 }, units: { gpu: ['0'] }, timeout_ms: 3_600_000, waits: true };
    const { state } = this.#host.ask('hold', { hold_id: 'relay', name: 'relay', pid: 1, ...wish });
    this.#relay = state === 'held' ? 'holding' : 'waiting';
  }

  #observe(): void {
    for (const { connection, units: shared, work } of this.#processes.values()) {
      while (this.#host.has(connection, 'execute')) {
        const {
          job_id,
          reservation_id,
          execution_id,
          units = {},
          uses = {},
          exclusive,
        } = this.#host.take(connection, 'execute');
        // The unit of a resident executor may be a small one.
        if (this.shares === undefined || shared.length === 0)
          assert.equal(units.gpu?.length, uses.gpu && this.#fewestUnits(uses.gpu), 'a job did not learn its units');
        assert(
          shared.every((unit) => units.gpu.includes(unit)),
          'a job has other units than its process',
        );
        const own = Object.values(units)
          .flat()
          .filter((unit) => !shared.includes(unit));
        work.push({ ids: { reservation_id, execution_id }, job_id, units: own, exclusive, steps: [], wanted: true });
        this.starts++;
      }
    }
    const processes = [...this.#processes.values()];
    const work = processes.flatMap((process) => process.work);
    const lenders = processes.flatMap((process) => (process.units.length === 0 ? process.work : []));
    const isLent = (step: Work, unit: string): boolean =>
      lenders.includes(step) &&
      lenders.some(({ job_id, units }) => units.includes(unit) && this.#isWithin(step.job_id, job_id));
    const held = [
      ...processes.flatMap(({ units }) => units),
      ...work.flatMap((each) => each.units.filter((unit) => !isLent(each, unit))),
      ...(this.#relay === 'holding' ? ['0'] : []),
    ];
    assert(fits(countShares(held), countShares([...this.#gpus, 'd'])), 'a unit has more holders than shares');
    if (this.shares !== undefined && this.#checked < this.starts + this.loads) this.#checkShares();
    if (this.#relay === 'holding') assert.equal(countShares(held).get('0'), 1, 'a client shares its unit');
    const alone = work.find(
      ({ job_id, exclusive, steps }) => exclusive && steps.length === 0 && !this.#parents.get(job_id),
    );
    if (alone !== undefined)
      assert(
        processes.every((each) => each.units.length === 0 || each.work.includes(alone)),
        'a model is loaded beside a whole-host job',
      );
  }

  /** A program does not learn how its shares are spread over its units, so this checks the broker's account of them. */
  #checkShares(): void {
    this.#checked = this.starts + this.loads;
    const { resources } = this.#host.ask('inspect', { what: 'resources' }).data;
    const { holders } = resources.find(({ name }) => name === 'gpu');
    for (const { count, units } of holders) assert.equal(units.length, count, 'a share has no unit');
    const held = holders.flatMap(({ units }) => units);
    assert(fits(countShares(held), countShares(this.#gpus)), 'a unit is overfull');
  }

  #fewestUnits(count: number): number {
    const sizes = [...countShares(this.#gpus).values()].sort((a, b) => b - a);
    return 1 + sizes.findIndex((_, at) => sizes.slice(0, at + 1).reduce((sum, size) => sum + size) >= count);
  }

  #isWithin(id: string, ancestor: string): boolean {
    const parent = this.#parents.get(id);
    return parent !== undefined && (parent === ancestor || this.#isWithin(parent, ancestor));
  }

  /** With healthy processes every job must end, long before its timeout. A pause must then leave nothing held. */
  #drain(): void {
    const host = this.#host;
    const round = (): void => {
      for (const name of NAMES) {
        this.#supervise(name);
        this.#observe();
        this.#report(name);
        this.#observe();
      }
      if (this.#relay !== 'idle') this.#relayRequest();
      host.pass(1_000);
      this.#observe();
    };
    host.pause(false);
    for (const name of NAMES) this.#supervise(name);
    // A new broker looks for deadlocks only after its resume window.
    host.pass(200_000);
    this.#observe();
    for (let left = 300; left > 0 && (host.journal.load().jobs.length > 0 || this.#relay !== 'idle'); left--) round();
    const waits = host.journal
      .load()
      .jobs.map(({ id }) => host.job(id))
      .filter(({ parent, waiting }, at) => at === 0 || parent || !waiting);
    assert.equal(
      waits.length,
      0,
      `jobs never ended: ${JSON.stringify(waits.map(({ id, task, parent, uses, exclusive, waiting }) => [id, task, parent, uses, exclusive, waiting?.message]))}`,
    );
    assert.equal(this.#relay, 'idle', 'a client never got its hold');
    host.pause(true);
    for (let left = 8; left > 0; left--) round();
    assert.equal(host.states, '');
  }
}
