import { describe, expect, it } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';

describe.each([
  ['a plain job', {}, {}],
  ['a job of a named executor', {}, { executors: { a: {} } }],
  ['a whole-host job', { exclusive: true }, {}],
])(
  '%s, when the broker has crashed and an executor with the same name and pid does not list it',
  (_, options, policy) => {
    function afterCrash(boots) {
      const h = new SharedHost({}, policy);
      const connect = () => h.executor('a', { pid: 7 }, { idempotent: false });
      connect();
      const job = h.submit('a', options);
      expect(h.started()).toEqual([job]);
      h.boots += boots;
      h.crash();
      connect();
      h.pass(300);
      return { h, job };
    }

    it('starts if that is the same process, which never received it', () => {
      const { h, job } = afterCrash(0);
      expect(h.started()).toEqual([job]);
    });

    it('does not run again in a new process, and blocks nothing', () => {
      const { h, job } = afterCrash(1);
      const next = h.submit('a', { exclusive: true });
      expect(h.started()).toEqual([next]);
      expect(h.job(job)).toMatchObject({ state: 'discarded', error: { type: 'executor_lost' } });
    });
  },
);

it('a restored job does not run again on an executor whose process the broker cannot see', () => {
  const h = new SharedHost();
  const connect = () => h.worker(['a'], { runtime_id: 'a', pid: 7 });
  connect();
  const job = h.submit('a');
  expect(h.started()).toEqual([job]);
  h.crash();
  connect();
  expect([h.started(), h.job(job).error.type]).toEqual([[], 'executor_lost']);
});
