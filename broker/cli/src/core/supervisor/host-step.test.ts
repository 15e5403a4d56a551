/** One case for each rule of host-step.ts. up/random-supervision.test.ts checks what they achieve together. */
import { describe, expect, it } from 'vitest';
import { job, part, SteppedHost } from '../../../tests/stepped-host.js';

const ONCE = job('once');
const REPEATABLE = job('repeatable', { repeatable: true });
const SCRIPT = { jobId: 'once', hasSteps: true };
const STANDBY = { state: { phase: 'standby' } };
const POLL = { type: 'askBroker', afterMs: 250 };

/** A host whose stop waits for a job of `a`, while `b` runs `jobs`. */
function besideAwaitedJob(patience, jobs, roots = []) {
  const h = new SteppedHost(['a', 'b']);
  h.stop(patience);
  h.snapshot({ a: [ONCE], b: jobs }, { roots });
  return h;
}

describe('a step', () => {
  it('does not modify the previous state', () => {
    const h = new SteppedHost(['a']);
    const before = h.state;
    const copy = structuredClone(before);
    h.restart('a');
    expect(before).toEqual(copy);
  });

  it('queries the broker at once, before any other effect, when the policy changes', () => {
    const h = new SteppedHost(['a']);
    h.restart('a');
    expect(h.effects[0]).toEqual({ type: 'askBroker', afterMs: 0 });
  });

  it('polls the broker while something waits for jobs, and no longer', () => {
    const h = new SteppedHost(['a']);
    h.restart('a');
    h.snapshot({ a: [ONCE] });
    expect(h.effects).toContainEqual(POLL);
    h.snapshot();
    expect(h.effects).not.toContainEqual(POLL);
  });

  it('does not let the reply to an earlier query delay the latest query', () => {
    const h = new SteppedHost(['a', 'b']);
    h.restart('a');
    h.restart('b');
    h.snapshot({ a: [ONCE] }, { revision: 1 });
    expect(h.effects).not.toContainEqual(POLL);
  });

  it('keeps the latest policy confirmation when an earlier one arrives late', () => {
    const h = new SteppedHost(['watch']);
    h.stop();
    h.confirm(0);
    expect(h.exit('watch')).toEqual(['stop broker']);
  });

  it('wakes a component that is needed', () => {
    const h = new SteppedHost([part('a', STANDBY)]);
    expect(h.step({ type: 'partsNeeded', names: ['a'] })).toEqual(['wake a']);
    expect([...h.state.unstarted]).toEqual([]);
  });

  it('does not wake a draining component for a new job', () => {
    const h = new SteppedHost([part('a', STANDBY)]);
    h.restart('a');
    expect(h.step({ type: 'partsNeeded', names: ['a'] })).toEqual([]);
  });
});

describe('a restart', () => {
  it("waits for all jobs of its executor, and for nobody else's", () => {
    const h = new SteppedHost(['a', 'b']);
    expect(h.restart('a')).toEqual([]);
    expect(h.snapshot({ a: [REPEATABLE] })).not.toContain('stop a');
    expect(h.snapshot({ b: [ONCE] })).toEqual(['stop a']);
  });

  it('can wait only for the jobs that cannot run again', () => {
    const h = new SteppedHost(['a']);
    h.restart('a', 'unrepeatable');
    expect(h.snapshot({ a: [ONCE] })).not.toContain('stop a');
    expect(h.snapshot({ a: [REPEATABLE] })).toEqual(['stop a']);
  });

  it('refuses a stale snapshot', () => {
    const h = new SteppedHost(['a']);
    h.restart('a');
    expect(h.snapshot({}, { revision: 0 })).toEqual([]);
  });

  it('goes on waiting if the broker cannot list its jobs', () => {
    const h = new SteppedHost(['a']);
    h.restart('a');
    expect(h.snapshot({}, { jobs: undefined })).toEqual([]);
  });

  it('waits for its policy to be in force', () => {
    const h = new SteppedHost(['a']);
    h.restart('a');
    expect(h.snapshot({}, { isInForce: false })).toEqual([]);
  });

  it('that waits for no job is announced to the broker first', () => {
    const h = new SteppedHost(['a']);
    expect(h.restart('a', 'none')).toEqual([]);
    expect(h.snapshot({ a: [ONCE] })).toEqual([]);
    expect(h.confirm()).toEqual(['stop a']);
  });

  it('stops waiting for jobs when a second restart is forced', () => {
    const h = new SteppedHost(['a']);
    h.restart('a');
    h.restart('a', 'none');
    expect(h.confirm()).toEqual(['stop a']);
  });

  it('does not begin again once the component is stopping', () => {
    const h = new SteppedHost(['a']);
    h.restart('a');
    h.snapshot();
    h.restart('a');
    expect(h.exit('a')).toEqual(['start a']);
  });

  it('does not wait for an executor without a process', () => {
    const h = new SteppedHost(['waiting', 'failed', 'stopped'].map((phase) => part(phase, { state: { phase } })));
    expect(['waiting', 'failed', 'stopped'].flatMap((name) => h.restart(name))).toEqual([
      'stop waiting',
      'stop failed',
      'stop stopped',
    ]);
  });

  it('does not wait for the jobs of a component that is not an executor', () => {
    const h = new SteppedHost(['watch']);
    expect(h.restart('watch')).toEqual(['stop watch']);
  });

  it('does not wait for a broker that is not ours', () => {
    const h = new SteppedHost(['a'], false);
    expect(h.restart('a')).toEqual(['stop a']);
  });

  it('does not wait for a component that is gone', () => {
    const h = new SteppedHost([]);
    expect(h.restart('a')).toEqual(['stop a']);
  });

  it('wakes an executor on standby for the jobs that it waits for', () => {
    const h = new SteppedHost([part('a', STANDBY)]);
    h.restart('a');
    expect(h.snapshot({ a: [ONCE] })).toEqual(['wake a']);
  });

  it('withdraws the tasks of an executor on standby before stopping it', () => {
    const h = new SteppedHost([part('a', STANDBY)]);
    h.restart('a');
    h.confirm();
    expect(h.snapshot()).toEqual([]);
    expect([...h.state.unstarted]).toEqual([]);
    expect(h.confirm()).toEqual(['stop a']);
  });

  it('starts the successor only after its own predecessor has exited', () => {
    const h = new SteppedHost(['a', 'b']);
    h.restart('a');
    h.snapshot();
    expect(h.exit('b')).toEqual([]);
    expect(h.exit('a')).toEqual(['start a']);
  });

  it('releases the tasks of a resident executor before its successor starts', () => {
    const h = new SteppedHost([part('a', { resident: {} })]);
    h.restart('a', 'none');
    h.confirm();
    expect(h.exit('a')).toEqual([]);
    expect(h.confirm()).toEqual(['start a']);
  });

  it('logs what it waits for once', () => {
    const h = new SteppedHost(['a']);
    h.restart('a');
    h.snapshot({ a: [ONCE] });
    expect(h.effects).toContainEqual({ type: 'logWait', name: 'a', jobs: ['once'] });
    expect(h.effects).toContainEqual({ type: 'publishStatus' });
    for (const jobs of [[ONCE], []]) {
      h.snapshot({ a: jobs });
      expect(h.effects.map(({ type }) => type)).not.toContain('logWait');
    }
  });

  it('shows in the status from its request until the successor starts', () => {
    const h = new SteppedHost(['a']);
    h.restart('a');
    expect(h.effects).toContainEqual({ type: 'publishStatus' });
    expect(h.state.waitsFor.get('a')).toEqual([]);
    h.snapshot();
    h.exit('a');
    expect(h.effects).toContainEqual({ type: 'publishStatus' });
    expect(h.state.waitsFor.has('a')).toBe(false);
  });
});

describe('a reload', () => {
  it('starts a new component, and touches no other', () => {
    const h = new SteppedHost(['a']);
    expect(h.reload({ started: ['b', 'watch'] })).toEqual(['start b', 'start watch']);
    expect(h.snapshot()).toEqual([]);
  });

  it('replaces a changed component and forgets a removed one, after all their jobs', () => {
    const h = new SteppedHost(['a', 'b']);
    h.reload({ restarted: ['a'], stopped: ['b'] });
    expect(h.snapshot({ a: [REPEATABLE] })).toEqual(['wake a', 'stop b']);
    expect(h.snapshot()).toEqual(['stop a']);
    expect(h.exit('a', 'b')).toEqual(['forget b', 'start a']);
  });

  it('holds back a successor while the broker may refuse the plan', () => {
    const h = new SteppedHost(['watch']);
    h.restart('watch');
    h.step({ type: 'planProposed', plan: [] });
    expect(h.exit('watch')).toEqual([]);
    expect(h.step({ type: 'planRefused', plan: h.parts })).toEqual(['start watch']);
  });

  it('does not slow down a restart that is under way', () => {
    const h = new SteppedHost(['a']);
    h.restart('a', 'none');
    h.reload({ restarted: ['a'] });
    expect(h.confirm()).toEqual(['stop a']);
  });

  it('lets an executor serve a removed bridge until that bridge has exited', () => {
    const h = new SteppedHost(['a', 'bridge']);
    expect(h.reload({ restarted: ['a'], stopped: ['bridge'] })).toEqual(['stop bridge']);
    expect(h.state.waitsFor.get('a')).toEqual(['the jobs of the bridge']);
    expect(h.snapshot()).toEqual([]);
    h.exit('bridge');
    expect(h.snapshot({ a: [REPEATABLE] })).not.toContain('stop a');
    expect(h.snapshot()).toEqual(['stop a']);
  });

  it('does not keep a task running for a removed bridge', () => {
    const h = new SteppedHost([part('a', { isShared: true }), 'bridge']);
    h.reload({ restarted: ['a'], stopped: ['bridge'] });
    expect(h.snapshot()).toEqual(['stop a']);
  });

  it('does not keep an executor running for a removed watch or a changed bridge', () => {
    const h = new SteppedHost(['a', 'bridge', 'watch']);
    h.reload({ restarted: ['a', 'bridge'], stopped: ['watch'] });
    expect(h.snapshot()).toEqual(['stop a']);
  });

  it('during a stop replaces nothing', () => {
    const h = new SteppedHost(['a', 'b']);
    h.stop();
    h.reload({ restarted: ['b'] });
    expect(h.snapshot({ a: [ONCE] })).toEqual([]);
  });

  it('during a stop starts only executors, and none once the host is closing', () => {
    const h = new SteppedHost(['a']);
    h.stop();
    expect(h.reload({ started: ['b', 'watch'] })).toEqual(['start b']);
    h.snapshot();
    expect(h.reload({ started: ['c'] })).toEqual([]);
  });
});

describe('a stop', () => {
  it('notifies the broker before it stops anything', () => {
    const h = new SteppedHost(['bridge']);
    expect(h.step({ type: 'stopRequested', patience: 'none' })).toEqual([]);
    expect(h.effects).toContainEqual({ type: 'publishStatus' });
    expect(h.confirm()).toEqual(['stop bridge']);
  });

  it('stops the producers first: the bridges, and then the watches', () => {
    const h = new SteppedHost(['a', 'watch', 'bridge']);
    expect(h.stop('none')).toEqual(['stop bridge']);
    expect(h.confirm()).toEqual([]);
    expect(h.exit('bridge')).toEqual(['stop watch']);
    expect(h.confirm()).toEqual([]);
    h.exit('watch');
    expect(h.confirm()).toEqual(['stop a']);
  });

  it('keeps even an idle executor while it waits for jobs to finish', () => {
    const h = new SteppedHost(['a', 'b']);
    h.stop();
    expect(h.snapshot({ a: [ONCE] })).toEqual([]);
    expect(h.state.phase.name).toBe('finishing');
    h.snapshot();
    expect(h.snapshot()).toEqual(['stop a', 'stop b']);
  });

  it('refuses a snapshot from before its producers had stopped', () => {
    const h = new SteppedHost(['a']);
    h.stop();
    h.snapshot({}, { revision: 1 });
    expect(h.state.phase.name).toBe('finishing');
  });

  it('that waits for no job needs no snapshot', () => {
    const h = new SteppedHost(['a']);
    h.stop('none');
    expect(h.confirm()).toEqual(['stop a']);
  });

  it('needs no snapshot if no executor is running', () => {
    const h = new SteppedHost([]);
    expect(h.stop()).toEqual(['stop broker']);
  });

  it('stops the broker last, and ends with its exit', () => {
    const h = new SteppedHost(['a']);
    expect(h.stop('none')).toEqual([]);
    expect(h.confirm()).toEqual(['stop a']);
    expect(h.exit('a')).toEqual(['stop broker']);
    expect(h.state.phase.name).toBe('closing');
    expect(h.exit('broker')).toEqual([]);
    expect(h.state.phase.name).toBe('stopped');
  });

  it('goes on if its policy cannot come into force', () => {
    const h = new SteppedHost(['a']);
    h.stop();
    h.snapshot({}, { isInForce: false });
    expect(h.snapshot({}, { isInForce: false })).toEqual(['stop a']);
  });

  it('stops waiting for jobs after a forced second request, and does not begin again', () => {
    const h = new SteppedHost(['a']);
    h.stop();
    expect(h.stop('none')).toEqual(['stop a']);
  });

  it('applies its stop policy to a restart that is under way', () => {
    const h = new SteppedHost(['a']);
    h.restart('a');
    h.snapshot({ a: [ONCE] });
    expect(h.stop('none')).toEqual(['stop a']);
    expect(h.state.waitsFor.get('a')).toEqual([]);
  });

  it('applies its stop policy to an executor that serves a removed bridge', () => {
    const h = new SteppedHost(['a', 'bridge']);
    h.reload({ restarted: ['a'], stopped: ['bridge'] });
    expect(h.stop('none')).toEqual(['stop a']);
  });

  it('does not stop a component twice', () => {
    const h = new SteppedHost(['a']);
    h.restart('a');
    h.snapshot();
    expect(h.stop('none')).toEqual([]);
  });

  it('keeps its stop policy when a restart is forced', () => {
    const h = new SteppedHost(['a']);
    h.stop();
    h.restart('a', 'none');
    expect(h.confirm()).toEqual([]);
  });

  it('shows the jobs that it waits for', () => {
    const h = new SteppedHost(['a', 'b']);
    h.stop('unrepeatable');
    h.snapshot({ a: [ONCE, REPEATABLE] });
    expect([...h.state.waitsFor]).toEqual([['a', ['once']]]);
  });

  it('checks the steps of the jobs that it waits for', () => {
    const h = new SteppedHost(['a']);
    h.stop('unrepeatable');
    h.snapshot({ a: [ONCE, REPEATABLE] });
    expect(h.effects).toContainEqual({ type: 'checkSteps', jobs: [ONCE] });
  });

  it('checks no steps before its producers have stopped, or without a job', () => {
    const h = new SteppedHost(['a', 'bridge']);
    h.stop();
    h.snapshot({ a: [ONCE] });
    expect(h.effects.map(({ type }) => type)).not.toContain('checkSteps');
    h.exit('bridge');
    h.snapshot();
    expect(h.effects.map(({ type }) => type)).not.toContain('checkSteps');
  });

  it('no longer waits for a job that it has abandoned', () => {
    const h = new SteppedHost(['a']);
    h.stop();
    h.step({ type: 'waitAbandoned', jobId: 'once' });
    h.snapshot({ a: [ONCE] });
    expect(h.state.phase.name).toBe('closing');
  });
});

describe('while a stop waits for a job, another executor', () => {
  it('leaves if all its jobs can run again', () => {
    const h = besideAwaitedJob('unrepeatable', [REPEATABLE]);
    expect(h.snapshot({ a: [ONCE], b: [REPEATABLE] })).toEqual(['stop b']);
  });

  it('stays if the stop waits for all jobs', () => {
    expect(besideAwaitedJob('all', [REPEATABLE]).state.departures.has('b')).toBe(false);
  });

  it('stays if it is idle', () => {
    expect(besideAwaitedJob('unrepeatable', []).state.departures.has('b')).toBe(false);
  });

  it('stays if one of its jobs cannot run again', () => {
    expect(besideAwaitedJob('unrepeatable', [REPEATABLE, job('other')]).state.departures.has('b')).toBe(false);
  });

  it('stays if a running job waits for one of its jobs', () => {
    expect(besideAwaitedJob('unrepeatable', [{ ...REPEATABLE, awaitedBy: ['once'] }]).state.departures.has('b')).toBe(
      false,
    );
  });

  it('stays if it runs a step', () => {
    expect(
      besideAwaitedJob(
        'unrepeatable',
        [REPEATABLE],
        [SCRIPT, { jobId: 'other', hasSteps: false }],
      ).state.departures.has('b'),
    ).toBe(false);
  });

  it('stays if it runs a script', () => {
    expect(
      besideAwaitedJob('unrepeatable', [REPEATABLE], [{ jobId: 'repeatable', hasSteps: true }]).state.departures.has(
        'b',
      ),
    ).toBe(false);
  });

  it('leaves beside a script if its own job has no steps', () => {
    expect(
      besideAwaitedJob(
        'unrepeatable',
        [REPEATABLE],
        [SCRIPT, { jobId: 'repeatable', hasSteps: false }],
      ).state.departures.has('b'),
    ).toBe(true);
  });
});

describe('a successor during a stop', () => {
  it('does not start if no job can need it', () => {
    const h = new SteppedHost(['a', 'b']);
    h.restart('b');
    h.stop();
    expect(h.snapshot({ a: [ONCE] })).toEqual(['stop b']);
    expect(h.exit('b')).toEqual([]);
  });

  it('starts once a job has had steps', () => {
    const h = new SteppedHost(['a', 'b']);
    h.restart('b');
    h.stop();
    h.snapshot({ a: [ONCE] }, { roots: [SCRIPT] });
    h.snapshot({ a: [ONCE] });
    expect(h.exit('b')).toEqual(['start b']);
  });

  it('starts once a job has lacked an executor', () => {
    const h = new SteppedHost(['a', 'b']);
    h.restart('b');
    h.stop();
    h.snapshot({ a: [job('once', { stalled: true })] });
    h.snapshot({ a: [ONCE] });
    expect(h.exit('b')).toEqual(['start b']);
  });

  it('does not start once the host is closing', () => {
    const h = new SteppedHost(['a', 'b']);
    h.restart('b');
    h.stop();
    h.snapshot({ a: [ONCE] }, { roots: [SCRIPT] });
    h.snapshot();
    expect(h.exit('b')).toEqual([]);
  });

  it('does not start for a removed component', () => {
    const h = new SteppedHost(['a', 'b']);
    h.reload({ stopped: ['b'] });
    h.stop();
    h.snapshot({ a: [ONCE] }, { roots: [SCRIPT] });
    expect(h.exit('b')).toEqual([]);
  });

  it('starts for the broker, which must report when the jobs have ended', () => {
    const h = new SteppedHost(['a']);
    h.restart('broker');
    h.stop();
    expect(h.exit('broker')).toEqual(['start broker']);
  });

  it('does not start for the broker if the stop waits for no job', () => {
    const h = new SteppedHost(['a']);
    h.restart('broker');
    h.stop('none');
    expect(h.exit('broker')).toEqual([]);
  });

  it('does not start for the broker once the executors have exited', () => {
    const h = new SteppedHost([]);
    h.stop();
    expect(h.exit('broker')).toEqual([]);
  });
});
