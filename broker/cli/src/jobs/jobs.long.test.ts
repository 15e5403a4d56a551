/** `jobs` and `cancel` ask a broker that really runs, with a real executor. */
import { BrokerClient, type JsonObject } from '@reelhost/sdk';
import { expect, it } from 'vitest';
import { config, dir, PACKAGE, reelhost, Up } from '../../tests/host.js';
import { type HistoryQuery, type JobEntry, readActivity, readHistory } from '../client/jobs/history.js';

/** Serves the ops of a gateway's session, and a task of a local program. */
const EXECUTOR = `import { createExecutor, TaskError } from '@reelhost/sdk';
const op = async (args, { signal }) => {
  if (args.op === 'ffmpeg') return { exitCode: args.args.exitCode, stderrTail: "ffmpeg version 5\\nInvalid size '0:banana'\\nConversion failed!\\n" };
  if (args.args?.isAbsent) throw new TaskError('not_found', 'it does not exist');
  if (args.op === 'endless') await new Promise((_, no) => signal.addEventListener('abort', () => no(signal.reason)));
  return {};
};
const executor = createExecutor({ tasks: {
  'reelbolt.video.compile.v1': { handler: op, sessions: 'host' },
  'reelhost.benchmark.run.v1': (args) => args,
  'demo.v1': (args) => { if (args.fails) throw new TaskError('no_luck', 'the dice said no\\u001b[2J'); return args; },
} });
process.once('SIGTERM', () => executor.stop());
await executor.start();
console.error(JSON.stringify({ event: 'registered' }));
await executor.finished;`;

let up: Up;

async function startHost(): Promise<BrokerClient> {
  const command = [process.execPath, '--input-type=module', '-e', EXECUTOR];
  config(
    `[[executor]]\nname = "mine"\ncommand = ${JSON.stringify(command)}\nworking_dir = ${JSON.stringify(PACKAGE)}\n`,
  );
  up = new Up();
  await up.event('registered');
  return BrokerClient.connect({ socketPath: `${dir}/run/b.sock` });
}

/** Runs ops as the bridge does: in a session that knows the gateway's id of the job. */
async function gatewayJob(client: BrokerClient, jobId: string, ops: readonly JsonObject[]): Promise<void> {
  const sessionId = `ses-${jobId}`;
  const task = 'reelbolt.video.compile.v1';
  await client.openSession({ sessionId, task, labels: { owner: 'bridge', jobId } });
  for (const args of ops) await (await client.enqueue({ task, sessionId, args, timeoutMs: 30_000 })).outcome;
  await client.closeSession(sessionId);
}

const ask = (...args: string[]): ReturnType<typeof reelhost> => reelhost(...args, '--state-dir', 'state');
const read = async (client: BrokerClient, query: Partial<HistoryQuery> = {}): Promise<readonly JobEntry[]> =>
  (await readHistory(client, { limit: 20, ...query })).jobs;

it('jobs shows what ran, what failed and why, for the gateway and for local programs', async () => {
  const client = await startHost();
  const ffmpeg = (exitCode: number): JsonObject => ({ op: 'ffmpeg', args: { exitCode } });
  await gatewayJob(client, '7feeec21-aaaa', [{ op: 'stage' }, ffmpeg(0)]);
  await gatewayJob(client, 'c4915e20-bbbb', [{ op: 'stage' }, ffmpeg(1), ffmpeg(0)]);
  await (await client.enqueue({ task: 'demo.v1', args: {}, timeoutMs: 30_000 })).outcome;
  const failed = await client.enqueue({ task: 'demo.v1', args: { fails: true }, timeoutMs: 30_000 });
  await failed.outcome;

  const all = await read(client);
  expect(all.map(({ from, what, state, failedOps, ops }) => [from, what, state, failedOps, ops.length])).toEqual([
    ['local', 'demo.v1', 'failed', 1, 1],
    ['local', 'demo.v1', 'done', 0, 1],
    ['gateway', 'video.compile', 'failed', 1, 3],
    ['gateway', 'video.compile', 'done', 0, 2],
  ]);
  const failures = JSON.parse(ask('jobs', '--json', '--failed', '--since', '1h').out);
  expect(failures.jobs.map(({ id }: JobEntry) => id)).toEqual([failed.jobId, 'c4915e20-bbbb']);
  expect(await readHistory(client, { limit: 1 })).toEqual({ jobs: [all[0]], isCut: true });
  expect(await read(client, { since: Date.parse(all[1]?.createdAt ?? '') })).toEqual(all.slice(0, 2));

  const list = ask('jobs').out;
  expect(list).toContain("ended, 1 of 3 ops failed: Invalid size '0:banana'");
  expect(list).toContain('4 jobs: 2 done, 2 failed.');
  expect(list).not.toContain('\u001b');

  const one = ask('jobs', 'c4915e20', '--log').out;
  expect(one).toMatch(/video\.compile, for the gateway\njob c4915e20-bbbb\n/);
  expect(one).toMatch(/ffmpeg {2}\S+ s {2}failed: Invalid size/);
  expect(one).toContain("log of ffmpeg\nffmpeg version 5\nInvalid size '0:banana'");
  expect(ask('jobs', failed.jobId.slice(0, 6)).out).toContain('failed: the dice said no');
  expect(ask('jobs', 'ffffffff')).toMatchObject({ code: 2, err: expect.stringContaining('no job id starts with') });
  await client.close();
});

it('an op that only checks for an absent file does not make its job a failed one', async () => {
  const client = await startHost();
  const absent = (op: string): JsonObject => ({ op, args: { isAbsent: true } });
  await gatewayJob(client, 'lost', [absent('listFiles'), absent('publish')]);
  await gatewayJob(client, 'well', [absent('listFiles'), absent('readFile'), { op: 'stage' }]);
  const shown = async (query = {}) => (await read(client, query)).map((job) => [job.id, job.state, job.failedOps]);
  expect(await shown()).toEqual([
    ['well', 'done', 0],
    ['lost', 'failed', 1],
  ]);
  expect(await shown({ failed: true })).toEqual([['lost', 'failed', 1]]);
  expect(await readActivity(client, 0, { awaited_tasks: [] })).toMatchObject({ failedToday: 1 });
  await client.close();
});

it('cancel ends what runs, and says when there is nothing to end', async () => {
  const client = await startHost();
  const sessionId = 'ses-1';
  const task = 'reelbolt.video.compile.v1';
  await client.openSession({ sessionId, task, labels: { jobId: 'abcd1234-cccc' } });
  const job = await client.enqueue({ task, sessionId, args: { op: 'endless' }, timeoutMs: 30_000 });
  expect(await read(client)).toMatchObject([{ id: 'abcd1234-cccc', endedAt: null }]);
  expect(ask('cancel', 'abcd1234')).toMatchObject({
    code: 0,
    out: 'abcd1234 is cancelled\n',
  });
  expect(await job.outcome).toMatchObject({ state: 'cancelled' });
  // No bridge holds this session.
  expect(ask('cancel', 'abcd1234')).toMatchObject({ code: 0, out: expect.stringContaining('is closed') });
  expect(ask('cancel', 'abcd1234')).toMatchObject({ code: 2, err: expect.stringContaining('it has already ended') });
  await client.close();
});

it('when no host runs, jobs reads the journal, and waiting jobs can be cancelled', async () => {
  expect(ask('jobs')).toMatchObject({ code: 3, err: expect.stringContaining('no job has run here yet') });
  const client = await startHost();
  await (await client.enqueue({ task: 'demo.v1', args: {}, timeoutMs: 30_000 })).outcome;
  const { jobId } = await client.enqueue({ task: 'nobody.v1', args: {}, timeoutMs: 30_000 });
  await client.close();
  up.child.kill('SIGTERM');
  await up.ended;
  expect(ask('jobs').out).toMatch(/2 jobs: 1 waiting, 1 done\..*\nNo host is running\./);
  expect(ask('cancel', jobId).code).toBe(0);
  expect(ask('jobs', jobId).out).toContain('cancelled');
  expect(ask('status').code).toBe(3);
});

it('shows the notices in the result of a local job', async () => {
  const client = await startHost();
  const notices = [{ code: 'tone_mapped', message: 'HDR became SDR' }];
  const job = await client.enqueue({ task: 'demo.v1', args: { notices: [...notices, 7] } });
  await job.outcome;
  expect(ask('jobs', job.jobId).out).toContain('note: HDR became SDR');
  expect(JSON.parse(ask('jobs', job.jobId, '--json').out).notices).toEqual(notices);
  await client.close();
});

it('shows a Bencher job by its UUID, with its output, and leaves a retry to the server', async () => {
  const client = await startHost();
  const uuid = '0b9f3c1e-5d2a-4c7b-9e10-aa55aa55aa55';
  const args = { title: 'bench app:v2', exitCode: 3, iterations: [{ exitCode: 3, stdout: '12 ns/iter', stderr: '' }] };
  await (
    await client.enqueue({ id: uuid.replaceAll('-', ''), task: 'reelhost.benchmark.run.v1', queue: 'bencher', args })
  ).outcome;
  expect(ask('jobs', uuid).out).toMatch(/^bench app:v2, for Bencher\n.*standard output\n12 ns\/iter/s);
  expect(ask('retry', uuid)).toMatchObject({ code: 2, err: expect.stringContaining('only the server') });
  await client.close();
});
