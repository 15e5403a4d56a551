/** What the broker records so that no client has to guess it: submitters, names of tasks, and ends that were missed. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';

const host = () => new SharedHost({}, {});
const knownTasks = (h) => h.ask('inspect', { what: 'tasks', tasks: ['ran', 'waited', 'theirs'] }).data;

it.each([
  ['reelhost run', {}, 'cli'],
  ['reelhost watch', { cwd: '/out' }, 'watch'],
  ['reelhost-bridge/0.4.0', {}, 'bridge'],
  ['reelhost exporter', { cwd: '/srv' }, 'program'],
  [undefined, { cwd: '/srv' }, 'program'],
  [undefined, { id: `${'a'.repeat(20)}0de50de50de5` }, 'program'],
  [undefined, {}, 'program'],
])('keeps the submitter of %s with %j through a repeat, a retry and restarts', (software, options, submitter) => {
  const h = host();
  const job_id = h.enqueue(h.client({ software }), 't', options);
  h.enqueue(h.client({ software: 'reelhost jobs' }), 't', { ...options, id: job_id });
  h.ask('cancel', { job_id });
  h.crash();
  expect(h.request(h.client({ software: 'reelhost jobs' }), 'retry', { job_id }).type).toBe('retried');
  h.crash();
  expect(h.job(job_id).submitter).toBe(submitter);
});

it.each([
  ['reelhost run', 'schedule'],
  [undefined, 'program'],
])('gives the jobs of a schedule of %s the submitter %s', (software, submitter) => {
  const h = host();
  h.request(h.client({ software }), 'schedule', { task: 't', cron: '0 0 * * *', options: { cwd: '/srv' } });
  h.crash();
  h.pass(86_400_000);
  const jobs = h.ask('inspect', { what: 'jobs' }).data;
  expect(new Set(jobs.map((job) => job.submitter))).toEqual(new Set([submitter]));
});

it("remembers a task that ran, but not one that only waited, nor another user's", () => {
  const h = host();
  h.executor('ran');
  h.executor('theirs', { isForeign: true });
  const ids = ['ran', 'theirs', 'waited'].map((task) => h.submit(task));
  expect(h.started()).toHaveLength(2);
  for (const id of ids.slice(0, 2)) h.finish(id);
  h.crash();
  expect(knownTasks(h)).toEqual(['ran']);
  h.ask('cancel', { job_id: ids[2] });
  for (const job_id of ids) expect(h.ask('remove', { job_id }).type).toBe('removed');
  h.crash();
  expect(knownTasks(h)).toEqual(['ran']);
});

it("reports the journal's ends from missed_since on, each once, and counts skipped jobs", () => {
  const h = host();
  h.executor('t');
  const first = h.submit('t');
  const skipped = Array.from({ length: 40 }, () => h.submit('t', { after: [first], run_if: 'failure' }));
  const early = h.submit('unserved');
  h.ask('cancel', { job_id: early });
  h.pass(10);
  h.started();
  h.finish(first);
  h.ask('open_session', { session_id: 's', task: 'unserved' });
  h.submit('unserved', {}, { session_id: 's' });
  h.ask('close_session', { session_id: 's' });
  h.crash();
  h.pass(10);
  const last = h.submit('unserved');
  h.ask('cancel', { job_id: last });
  const watcher = h.client();
  h.request(watcher, 'watch_ends', { since: 0, missed_since: h.job(early).completed_at + 1 });
  h.pass(0);
  expect(h.take(watcher, 'jobs_ended')).toMatchObject({
    done: 1 + skipped.length,
    skipped: skipped.length,
    cancelled: 1,
    session_ids: ['s'],
    last_ended_at: h.job(last).completed_at,
  });
});

it('gives a reason when it refuses work because it is stopping', () => {
  const h = host();
  h.drain();
  expect(h.ask('enqueue', { task: 't', args: {} }).error).toMatchObject({ code: 'unavailable', reason: 'stopping' });
});

it('names no client in the code of its core; job-kinds.ts of the protocol does that', () => {
  const CLIENT = /bencher|benchmark|reelbolt|gateway|bridge|remotion|container|ffmpeg|['"`]reelhost[ .](?!1)/i;
  const files = readdirSync(import.meta.dirname, { recursive: true, encoding: 'utf8' });
  const sources = files.filter((file) => file.endsWith('.ts') && !file.endsWith('.test.ts'));
  expect(sources).toContain('handlers/removal.ts');
  const found = sources.flatMap((file) => {
    const code = readFileSync(join(import.meta.dirname, file), 'utf8').replace(/\/\*.*?\*\/|\/\/[^\n]*/gs, '');
    return code.split('\n').flatMap((line) => (CLIENT.test(line) ? `${file}: ${line.trim()}` : []));
  });
  expect(found).toEqual([]);
});
