/** Broker cases for priorities, dependencies, retries and time zones. They need no configuration of the host. */
import type { BrokerSubject } from './broker-subject.js';
import { type ConformanceCase, same } from './checks.js';
import { type Fields, idsOf, type Message, type RawPeer } from './raw-peer.js';

interface Stage {
  readonly client: RawPeer;
  readonly worker: RawPeer;
  /** Resolves with the job's id. */
  enqueue(options?: Fields): Promise<unknown>;
  /** Takes the next `execute`, which must be for this job. */
  next(jobId: unknown): Promise<Message>;
  succeed(execute: Message): Promise<unknown>;
  job(jobId: unknown): Promise<Fields>;
}

async function stage(subject: BrokerSubject, capacity: number): Promise<Stage> {
  const task = subject.fresh('task');
  const worker = await subject.join('worker', 'reelhost.1', { tasks: [task], capacity });
  const client = await subject.join('client', 'reelhost.1');
  return {
    client,
    worker,
    async enqueue(options = {}) {
      const reply = await client.request('enqueue', { task, args: {}, options });
      same(reply['error'], undefined, 'the error of enqueue');
      return reply['job_id'];
    },
    async next(jobId) {
      const execute = await worker.take('execute');
      same(execute['job_id'], jobId, 'the next job');
      await worker.request('started', idsOf(execute));
      return execute;
    },
    succeed: (execute) => worker.request('succeeded', { ...idsOf(execute), result: null }),
    job: async (id) => (await client.request('inspect', { what: 'job', id }))['data'] as Fields,
  };
}

export const JOB_CONTROL: readonly Omit<ConformanceCase<BrokerSubject>, 'id'>[] = [
  {
    level: 'reelhost.1',
    title: 'starts a higher priority first, and equal ones in order',
    async run(subject) {
      const { enqueue, next, succeed } = await stage(subject, 1);
      const running = await next(await enqueue());
      const ids: unknown[] = [];
      for (const priority of [-1, 0, 5, 5]) ids.push(await enqueue({ priority }));
      await succeed(running);
      for (const at of [2, 3, 1, 0]) await succeed(await next(ids[at]));
    },
  },
  {
    level: 'reelhost.1',
    title: 'starts a job after all of its dependencies',
    async run(subject) {
      const { enqueue, next, succeed, job } = await stage(subject, 3);
      const parents = [await next(await enqueue()), await next(await enqueue())];
      const child = await enqueue({ after: parents.map((parent) => parent['job_id']) });
      for (const parent of parents) {
        same((await job(child))['state'], 'scheduled', 'the state while a dependency runs');
        await succeed(parent);
      }
      await succeed(await next(child));
    },
  },
  {
    level: 'reelhost.1',
    title: 'ends the dependents of a final failure, and revives them with a retry',
    async run(subject) {
      const { client, worker, enqueue, next, succeed, job } = await stage(subject, 2);
      const parent = await enqueue({ retries: 3 });
      const child = await enqueue({ after: [parent] });
      await worker.request('failed', {
        ...idsOf(await next(parent)),
        error: { type: 'no_file', message: 'x', final: true },
      });
      same((await job(parent))['state'], 'discarded', 'the state after a final failure');
      same(((await job(child))['error'] as Fields | null)?.['type'], 'dependency_failed', 'the error of the dependent');
      same((await client.request('retry', { job_id: parent }))['revived'], [child], 'revived');
      for (const id of [parent, child]) await succeed(await next(id));
      const again = await client.request('retry', { job_id: parent });
      same((again['error'] as Fields | undefined)?.['code'], 'retry_rejected', 'a retry of a completed job');
    },
  },
  {
    level: 'reelhost.1',
    title: 'runs a job after a failure if it asks for that, and skips it after a success',
    async run(subject) {
      const { client, worker, enqueue, next, succeed } = await stage(subject, 2);
      const [good, bad] = [await next(await enqueue()), await next(await enqueue())];
      const needless = await enqueue({ after: [good['job_id']], run_if: 'failure' });
      const cleanup = await enqueue({ after: [good['job_id'], bad['job_id']], run_if: 'failure' });
      await worker.request('failed', { ...idsOf(bad), error: { type: 'no_file', message: 'x' } });
      await succeed(good);
      await succeed(await next(cleanup));
      same((await client.request('result', { job_id: needless }))['result'], { skipped: true }, 'the skipped job');
    },
  },
  {
    level: 'reelhost.1',
    title: "passes on the submitter's directory",
    async run(subject) {
      const { enqueue, next, succeed } = await stage(subject, 1);
      const execute = await next(await enqueue({ cwd: '/media/my clips' }));
      same(execute['cwd'], '/media/my clips', 'cwd');
      await succeed(execute);
    },
  },
  {
    level: 'v1',
    title: 'shows a schedule by its id, and lists it after a cursor',
    async run(subject) {
      const client = await subject.join('client', 'v1');
      const [task, cursor] = [subject.fresh('task'), subject.fresh('schedule')];
      const schedule_id = `${cursor}!`;
      const declared = { task, args: { a: 1 }, every: { days: 1 }, delay: 86_400, declaration_id: schedule_id };
      await client.request('schedule', declared);
      const { schedule } = await client.request('schedule_status', { schedule_id });
      const { schedules } = await client.request('schedules', { cursor, limit: 1 });
      await client.request('cancel_schedule', { schedule_id });
      const { args, expression, active_job_id } = Object(schedule) as Fields;
      same([args, expression, active_job_id], [{ a: 1 }, 86_400_000, null], 'args, expression and active_job_id');
      same(schedules, [schedule], 'the page');
    },
  },
  {
    level: 'reelhost.1',
    title: 'follows daylight saving time in a named zone',
    async run(subject) {
      const client = await subject.join('client', 'reelhost.1');
      for (const [cron, utcHour] of [
        ['0 12 15 1 *', 11],
        ['0 12 15 7 *', 10],
      ]) {
        const reply = await client.request('schedule', {
          task: subject.fresh('task'),
          args: {},
          cron,
          timezone: 'Europe/Berlin',
        });
        same(reply['error'], undefined, 'the error of schedule');
        const schedule = reply['schedule'] as Fields;
        await client.request('cancel_schedule', { schedule_id: schedule['id'] });
        same(new Date(Number(schedule['next_at'])).getUTCHours(), utcHour, `the UTC hour of ${cron}`);
      }
    },
  },
];
