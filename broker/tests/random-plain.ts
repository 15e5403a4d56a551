/**
 * Drives the core through a seeded series of cancels, timeouts, reconnects and crashes beside two workers that behave
 * like Tay's Python client, and that read, run and write late. The checks use what those workers really run.
 */
import assert from 'node:assert/strict';
import type { Sent } from './core-bench.js';
import { SharedHost } from './shared-host.js';

interface Task {
  readonly ids: { readonly reservation_id: unknown; readonly execution_id: unknown };
  readonly isSync: boolean;
  readonly usesGpu: boolean;
  isRunning: boolean;
  isCancelled: boolean;
  /** It came through an earlier connection. */
  isOld: boolean;
}

interface Worker {
  readonly name: string;
  readonly capacity: number;
  readonly tasks: Set<Task>;
  connection: number;
  outbox: [type: string, fields: Record<string, unknown>][];
}

const RESUME_WINDOW_MS = 3000;
const OVER_CAPACITY = { type: 'ServerError', message: 'executor capacity exceeded' };

export class RandomPlain {
  /** Tasks that were cancelled before their first line. */
  dropped = 0;
  /** Synchronous tasks whose `started` followed a pong. */
  overtaken = 0;
  readonly #host = new SharedHost(
    { resumeWindowMs: RESUME_WINDOW_MS },
    { resources: { gpu: 1 }, executors: { one: { uses: ['gpu'] } } },
  );
  readonly #workers: Worker[] = [
    { name: 'one', capacity: 1, tasks: new Set(), connection: 0, outbox: [] },
    { name: 'many', capacity: 4, tasks: new Set(), connection: 0, outbox: [] },
  ];
  readonly #jobs = new Map<string, { isSync: boolean; usesGpu: boolean }>();

  constructor(private seed: number) {}

  run(steps: number): void {
    for (const worker of this.#workers) this.#connect(worker);
    for (let step = 0; step < steps; step++) this.#act();
    this.#drain();
  }

  #below(n: number): number {
    this.seed = (Math.imul(this.seed, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((this.seed / 2 ** 32) * n);
  }

  #act(): void {
    const worker = this.#workers[this.#below(2)];
    const dice = this.#below(200);
    if (dice < 40 || this.#jobs.size === 0) this.#submit(worker);
    else if (dice < 60) this.#host.ask('cancel', { job_id: [...this.#jobs.keys()].slice(-1 - this.#below(4))[0] });
    else if (dice < 100) this.#pass(this.#below(1500));
    else if (dice < 125) this.#read(worker);
    else if (dice < 135) this.#runNewTasks(worker);
    else if (dice < 155) this.#finish(worker, [...worker.tasks][this.#below(worker.capacity)]);
    else if (dice < 197) this.#write(worker, 1 + this.#below(6));
    else if (dice < 199) {
      this.#host.disconnect(worker.connection);
      this.#connect(worker);
    } else {
      this.#host.crash();
      for (const each of this.#workers) this.#connect(each);
    }
  }

  #submit({ name }: Worker): void {
    const usesGpu = name === 'one' || this.#below(3) === 0;
    const uses = usesGpu && name !== 'one' ? { gpu: 1 } : {};
    const id = this.#host.submit(name, { uses, retries: this.#below(2), timeout_ms: 1 + this.#below(2000) });
    this.#jobs.set(id, { isSync: this.#below(2) === 0, usesGpu });
  }

  /** Running tasks go on. The others cannot send their `started`, and so never run. */
  #connect(worker: Worker): void {
    const { name, capacity, tasks } = worker;
    for (const task of tasks) {
      if (task.isRunning) task.isOld = true;
      else tasks.delete(task);
    }
    worker.outbox = [];
    this.#host.sent.delete(worker.connection);
    worker.connection = this.#host.plainWorker([name], { runtime_id: name, max_concurrency: capacity });
  }

  /** The broker protects the work of a lost connection only for the resume window, so that work ends in time. */
  #pass(ms: number): void {
    for (const worker of this.#workers) for (const task of worker.tasks) if (task.isOld) this.#finish(worker, task);
    this.#host.pass(ms);
  }

  /** One turn of the event loop. It handles all that has arrived before a task that it creates can run. */
  #read(worker: Worker): void {
    this.#runNewTasks(worker);
    for (const message of this.#host.sent.get(worker.connection)?.splice(0) ?? []) {
      assert.notEqual(message.type, 'error', 'the client would drop its connection');
      if (message.type === 'execute') this.#accept(worker, message);
      else if (message.type === 'ping') {
        worker.outbox.push(['pong', { ping_id: message['ping_id'] }]);
        this.overtaken += [...worker.tasks].filter((task) => task.isSync && task.isCancelled && !task.isRunning).length;
      } else if (message.type === 'cancel_execution') {
        for (const task of worker.tasks) task.isCancelled ||= task.ids.execution_id === message['execution_id'];
      }
    }
  }

  #accept(worker: Worker, { job_id, reservation_id, execution_id }: Sent): void {
    const ids = { reservation_id, execution_id };
    const job = this.#jobs.get(job_id as string);
    if (worker.tasks.size >= worker.capacity) {
      assert(
        [...worker.tasks].some(({ isOld }) => isOld),
        'a slot was given twice',
      );
      worker.outbox.push(['failed', { ...ids, error: OVER_CAPACITY }]);
    } else worker.tasks.add({ ...job, ids, isRunning: false, isCancelled: false, isOld: false });
  }

  #runNewTasks(worker: Worker): void {
    for (const task of worker.tasks) {
      if (task.isRunning) continue;
      if (task.isCancelled && !task.isSync) {
        worker.tasks.delete(task);
        this.dropped++;
      } else {
        task.isRunning = true;
        worker.outbox.push(['started', task.ids]);
      }
    }
    const holders = this.#workers.flatMap(({ tasks }) => [...tasks]).filter((task) => task.isRunning && task.usesGpu);
    assert(holders.length <= 1, 'the GPU is held twice');
  }

  #finish(worker: Worker, task: Task | undefined): void {
    if (task?.isRunning !== true) return;
    worker.tasks.delete(task);
    if (task.isCancelled && !task.isSync)
      worker.outbox.push(['failed', { ...task.ids, error: { type: 'CancelledError' } }]);
    else worker.outbox.push(['succeeded', task.ids]);
  }

  #write({ connection, outbox }: Worker, most: number): void {
    for (const [type, fields] of outbox.splice(0, most)) this.#host.send(connection, type, fields);
    this.#host.turn();
  }

  /** Once the workers' loops are free, nothing may stay held, and each worker must get all that it has declared. */
  #drain(): void {
    const host = this.#host;
    for (const job_id of this.#jobs.keys()) host.ask('cancel', { job_id });
    for (let round = 0; round < 8; round++) {
      for (const worker of this.#workers) {
        this.#read(worker);
        for (const task of worker.tasks) this.#finish(worker, task);
        this.#write(worker, Number.POSITIVE_INFINITY);
      }
      this.#pass(RESUME_WINDOW_MS / 3);
    }
    assert.deepEqual(host.journal.load().holds, []);
    for (const { name, capacity } of this.#workers) {
      const jobs = Array.from({ length: capacity + 1 }, () => host.submit(name));
      assert.deepEqual(host.started(), jobs.slice(0, capacity));
    }
  }
}
