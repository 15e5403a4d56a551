import { expect, it } from 'vitest';
import { SharedHost } from '../../../tests/shared-host.js';

const JOB = 'a'.repeat(32);

function running(): SharedHost {
  const h = new SharedHost();
  h.executor('work');
  h.submit('work', { id: JOB, retries: 1 });
  h.started();
  return h;
}

function report(h: SharedHost, stage: string): void {
  h.finish(JOB, 'progress', { progress: { stage } });
}

function watcher(h: SharedHost): number {
  const client = h.client();
  h.request(client, 'watch', { job_ids: [JOB] });
  return client;
}

/** The stages that a client has received since the last call. */
function stages(h: SharedHost, client: number): string[] {
  const all: string[] = [];
  while (h.has(client, 'job_progress')) all.push(h.take(client, 'job_progress')['progress'].stage);
  return all;
}

it('sends a new watcher the latest report at once, and repeats it to nobody else', () => {
  const h = running();
  const early = watcher(h);
  expect(stages(h, early)).toEqual([]);
  report(h, 'first');
  expect(stages(h, watcher(h))).toEqual(['first']);
  const repeating = h.client();
  h.enqueue(repeating, 'work', { id: JOB, retries: 1 }, { watch: true });
  expect(stages(h, repeating)).toEqual(['first']);
  expect(stages(h, early)).toEqual(['first']);
});

it('sends a report that the rate limit has delayed only once', () => {
  const h = running();
  watcher(h);
  report(h, 'first');
  report(h, 'second');
  const late = watcher(h);
  h.pass(1_000);
  expect(stages(h, late)).toEqual(['second']);
});

it("never shows an earlier attempt's report as the progress of the next one", () => {
  const h = running();
  report(h, 'first');
  h.finish(JOB, 'failed', { error: { type: 'Oops', message: 'again', retryable: true } });
  expect(stages(h, watcher(h))).toEqual([]);
  h.pass(10_000);
  expect(h.started()).toEqual([JOB]);
  expect(stages(h, watcher(h))).toEqual([]);
  expect(h.job(JOB)).not.toHaveProperty('progress');
});
