/** A resident executor whose starts fail, beside a healthy one. */
import { describe, expect, it } from 'vitest';
import { ResidentHost } from '../../tests/resident-host.js';

/** Its process exits before it registers, and its backoff passes. */
function fail(h: ResidentHost): void {
  expect(h.states).toBe('bad loading');
  h.exit('bad', { start_id: undefined });
  h.pass(1_000);
}

const endBackoff = (h: ResidentHost): void => h.setRules('bad', { start_id: h.newId() });

/** `bad` has failed this often, and is past its backoff. `good` had loaded for a job before that. */
function afterFailures(failures: number): ResidentHost {
  const h = new ResidentHost({ good: {}, bad: {} });
  h.load('good');
  h.exit('good');
  failInRow(h, failures);
  return h;
}

function failInRow(h: ResidentHost, failures: number): void {
  fail(h);
  for (let left = failures - 1; left > 0; left--) {
    endBackoff(h);
    fail(h);
  }
  const job = h.submit('good');
  expect([h.load('good'), h.finish(job)]).toEqual([[job], []]);
  endBackoff(h);
}

describe('a resident executor that fails to start', () => {
  it('displaces another after two failures', () => {
    expect(afterFailures(2).states).toBe('good unloading');
  });

  it('displaces another only once in ten minutes after three, also under a new broker', () => {
    const h = afterFailures(3);
    h.crash();
    h.load('good');
    for (let tries = 0; tries < 2; tries++) {
      for (let minutes = 0; minutes < 9; minutes++) {
        h.pass(60_000);
        const job = h.submit('good');
        expect([h.started(), h.finish(job), h.states]).toEqual([[job], [], 'good loaded']);
      }
      h.pass(60_000);
      expect([h.states, h.exit('good')]).toEqual(['good unloading', []]);
      failInRow(h, 1);
    }
  });

  it('keeps no job of the other waiting', () => {
    const h = afterFailures(3);
    const [first, second] = [h.submit('good'), h.submit('good')];
    expect([h.started(), h.finish(first), h.finish(second)]).toEqual([[first], [second], []]);
  });

  it('displaces another at once for a job that has no executor', () => {
    const h = afterFailures(5);
    const job = h.submit('bad');
    expect([h.states, h.exit('good'), h.load('bad')]).toEqual(['good unloading', [], [job]]);
  });

  it('starts at once when it displaces nobody', () => {
    const h = afterFailures(5);
    h.setRules('good', { idle_stop_ms: 1_000 });
    h.pass(1_100);
    expect([h.exit('good'), h.states]).toEqual([[], 'bad loading']);
  });

  it('starts at once after a restart by its owner, and has three tries again', () => {
    const h = afterFailures(3);
    h.setRules('bad', { resident_id: h.newId() });
    h.exit('good');
    failInRow(h, 2);
    expect(h.states).toBe('good unloading');
  });

  it('has three tries again after a start that has worked', () => {
    const h = afterFailures(2);
    h.exit('good');
    h.load('bad');
    h.exit('bad');
    const job = h.submit('bad');
    h.ask('cancel', { job_id: job });
    failInRow(h, 2);
    expect(h.states).toBe('good unloading');
  });
});
