import { expect, it } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';

const GPU = { uses: ['gpu'] };

/** Two scripts fill their executor. The first has a step that runs on the only GPU. */
function twoScripts() {
  const h = new SharedHost({}, { resources: { gpu: 1, cpu: 1 } });
  h.executor('script', { max_concurrency: 2 });
  h.executor('work');
  const scripts = [h.submit('script'), h.submit('script')];
  const step = (script, name, options = GPU) => h.submit('work', { parent: scripts[script], step: name, ...options });
  const first = step(0, 'a');
  expect(h.started()).toEqual([...scripts, first]);
  return { h, step, first };
}

it('gives a model request its turn between the steps of two scripts', () => {
  const { h, step, first } = twoScripts();
  const client = h.client();
  const hold = () =>
    h.request(client, 'hold', { hold_id: 'h', name: 'model relay', ...GPU, timeout_ms: 9_000, waits: true }).state;
  const earlier = step(1, 'a');
  expect([hold(), h.finish(first)]).toEqual(['refused', [earlier]]);
  const later = step(0, 'b');
  expect(h.finish(earlier)).toEqual([]);
  expect(h.job(later).waiting.message).toBe('resource gpu, behind an earlier request of the model relay');
  expect(hold()).toBe('held');
  h.request(client, 'release', { hold_id: 'h' });
  expect(h.started()).toEqual([later]);
});

it('lets no step pass an earlier job, even one that still lacks another resource', () => {
  const { h, step, first } = twoScripts();
  const other = h.submit('work', { uses: ['cpu'] });
  const both = h.submit('work', { uses: ['cpu', 'gpu'] });
  const later = step(1, 'a');
  expect([h.started(), h.finish(first), h.finish(other), h.finish(both)]).toEqual([[other], [], [both], [later]]);
});

it('lets a step pass a whole-host job that waits for its script, and the jobs behind that', () => {
  const { h, step, first } = twoScripts();
  h.submit('work', { exclusive: true });
  h.submit('work', GPU);
  const later = step(1, 'a');
  expect(h.finish(first)).toEqual([later]);
});

it("lets a step pass a job that waits for its script's slot", () => {
  const { h, first } = twoScripts();
  h.executor('single', { max_concurrency: 1 });
  h.submit('single', GPU);
  const later = h.submit('work', { parent: h.submit('single'), step: 'a', ...GPU });
  h.started();
  expect(h.finish(first)).toEqual([later]);
});

it.each([{}, GPU])("gives a slot of its parent's executor to a step before the next parent: %j", (options) => {
  const h = new SharedHost({}, { resources: { gpu: 1 } });
  h.executor('script', { max_concurrency: 2 });
  const [parent, other] = [1, 2, 3].map(() => h.submit('script'));
  const step = h.submit('script', { parent, step: 'a', ...options });
  expect([h.started(), h.finish(other)]).toEqual([[parent, other], [step]]);
});

it.each(['before', 'after'])('keeps that slot for a step that is asked for %s a restart of the broker', (when) => {
  const h = new SharedHost();
  const hello = { max_concurrency: 2, pid: 1 };
  h.executor('script', hello);
  const [parent, other] = [1, 2, 3].map(() => h.submit('script'));
  const resume = h.started().map((id) => ({ ...h.runs.get(id).ids, job_id: id, state: 'running' }));
  if (when === 'after') h.crash();
  const step = h.submit('script', { parent, step: 'a' });
  if (when === 'before') h.crash();
  h.request(h.executor('script', { ...hello, resume }), 'succeeded', h.runs.get(other).ids);
  expect(h.started()).toEqual([step]);
});

it('lets a step pass a job that is blocked by a wait for a job behind the step', () => {
  const h = new SharedHost({}, { resources: { gpu: 1, cpu: 1, disk: 1 } });
  h.executor('work');
  const [waiter, parent] = [h.submit('work', { uses: ['cpu'] }), h.submit('work')];
  h.submit('work', { uses: ['cpu', 'gpu'] });
  const step = h.submit('work', { parent, step: 'a', uses: ['gpu', 'disk'] });
  const awaited = h.submit('work', { uses: ['disk'] });
  expect(h.started()).toEqual([waiter, parent]);
  h.request(h.client({ within_job: waiter }), 'watch', { job_ids: [awaited] });
  expect([h.started(), h.finish(step)]).toEqual([[step], [awaited]]);
});
