/** Programs are killed and restarted in a model of the gateway, its runner and the store. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { decide, MAX_INHERITED_BYTES, MAX_LOGGED_OPS } from './restart.js';
import { continues, initialState, restorationOf } from './restart-state.js';

const NEXT_MODES = {
  undecided: ['ambiguous', 'fresh', 'repeating', 'continuing', 'inSession'],
  ambiguous: [],
  fresh: ['repeating'],
  repeating: ['overtaking'],
  overtaking: ['fresh'],
  continuing: ['inSession', 'fresh'],
  inSession: [],
};

class Killed extends Error {}

const frozen = (value) => {
  if (typeof value === 'object' && value !== null && !Object.isFrozen(value))
    Object.values(Object.freeze(value)).forEach(frozen);
  return value;
};
const newWorld = (hasJournal) => ({ hasJournal, log: undefined, job: undefined, jobs: 0, executed: [] });

/** Runs a program until it dies after `lifetime` writes and ops. @returns its state, and how each call was answered */
function run(world, { calls, onRestart, lifetime = Infinity, losesAt = -1, request = '', findsEnded = false }) {
  let state = initialState({ request, onRestart, hasJournal: world.hasJournal });
  let left = lifetime;
  let session: { own: unknown[]; isRestored: boolean } | undefined;
  const answers = [];
  const tick = () => {
    left -= 1;
    if (left < 0) throw new Killed();
  };
  const tell = (input) => {
    const decision = decide(frozen(state), input);
    expect([state.mode, ...NEXT_MODES[state.mode]]).toContain(decision.state.mode);
    state = decision.state;
    if (decision.write !== undefined) {
      tick();
      world.log = decision.write.log;
    }
    return decision.answer;
  };
  const open = () => {
    while (session === undefined) {
      const isNew = world.job === undefined;
      world.jobs += 1;
      world.job ??= { id: `job-${world.jobs}`, ran: [] };
      const answer = tell({ type: 'jobOrdered', jobId: world.job.id, isNew, earlier: world.log });
      if (state.mode === 'ambiguous') {
        if (isNew) world.job = undefined;
        throw new Killed();
      }
      if (answer?.type === 'startOver') world.job = undefined;
      else session = { own: [], isRestored: false };
    }
    if (session.isRestored || state.ahead.inherited.length > 0) return;
    session.isRestored = true;
    tell({ type: 'sessionRestored' });
  };
  const leave = (input) => {
    [world.job, session] = [undefined, undefined];
    tell(input);
  };
  const send = (call, opId) => {
    const { job } = world;
    session.own.push(opId);
    if (opId !== undefined && job.ran.includes(opId)) return 'remembered';
    tick();
    job.ran.push(opId);
    world.executed.push(call);
    // The op meets no file that another run has made, unless the program continues.
    if (!continues(state)) expect(job.ran).toEqual(session.own);
    // A log that invites a repetition lists every op of its session.
    if (world.log.isRepeatable) expect(world.log).toMatchObject({ jobId: job.id, opIds: job.ran });
    return 'ran';
  };
  const perform = (call) => {
    tell({ type: 'called', op: call.startsWith('w') ? 'writeFile' : 'exec', name: call[0] });
    for (;;) {
      open();
      const answer = tell({ type: 'stepAsked', digest: call, hash: `${state.position.lastId}/${call}` });
      if (answer.type === 'inherit') expect(answer.outcome.digest).toBe(call);
      if (answer.type !== 'startOver') return answer.type === 'inherit' ? 'remembered' : send(call, answer.opId);
      leave({ type: 'jobGivenUp', why: '' });
    }
  };
  if (findsEnded) world.job = undefined;
  try {
    for (const [at, call] of calls.entries()) {
      if (at === losesAt && session !== undefined) leave({ type: 'jobLost', why: '', isEviction: false });
      answers.push(perform(call));
      tell({ type: 'stepFinished', outcome: { jobId: world.job.id, digest: call, answer: {} }, bytes: 1 });
    }
  } catch (error) {
    if (!(error instanceof Killed)) throw error;
  }
  return { state, answers };
}

const calls = fc.array(fc.constantFrom('w1', 'w2', 'x1', 'y1'), { minLength: 1, maxLength: 5 });
const anyRun = fc.record({
  calls: fc.oneof(calls, fc.constant(['w1', 'x1', 'w2', 'y1'])),
  onRestart: fc.constantFrom(undefined, 'repeat', 'continue'),
  lifetime: fc.nat(16),
  losesAt: fc.nat(8),
  request: fc.constantFrom('a', 'a', 'a', 'b'),
  findsEnded: fc.constantFrom(false, false, true),
});

test('a run gets remembered results or the files of an earlier run, never both', () => {
  fc.assert(
    fc.property(fc.boolean(), fc.array(anyRun, { minLength: 2, maxLength: 6 }), (hasJournal, runs) => {
      const world = newWorld(hasJournal);
      for (const each of runs) {
        const { log } = world;
        const { state, answers } = run(world, each);
        if (state.mode === 'ambiguous') expect([each.onRestart, world.log, answers]).toEqual([undefined, log, []]);
        const { earlierFiles } = restorationOf(state);
        if (each.onRestart === 'continue' || continues(state)) expect(answers).not.toContain('remembered');
        if (each.onRestart !== 'continue') expect(['settled', 'unwanted']).toContain(earlierFiles);
        // The remembered results are those of the first calls.
        expect(answers.join()).not.toContain('ran,remembered');
      }
    }),
    { numRuns: 500 },
  );
});

test('an unchanged program runs each op once, however often it is killed', () => {
  const onRestart = fc.constantFrom(undefined, 'repeat');
  fc.assert(
    fc.property(fc.boolean(), calls, onRestart, fc.array(fc.nat(8)), (hasJournal, calls, onRestart, lifetimes) => {
      const world = newWorld(hasJournal);
      for (const lifetime of [...lifetimes, Infinity]) run(world, { calls, onRestart, lifetime });
      expect(world.executed).toEqual(calls);
    }),
  );
});

test.each([
  [undefined, 'w1', 'overtaking'],
  [undefined, 'y1', 'ambiguous'],
  ['repeat', 'y1', 'fresh'],
  ['continue', 'w1', 'inSession'],
])('with onRestart %s, a restart that begins with %s and adds a call is %s', (onRestart, first, mode) => {
  const world = newWorld(true);
  run(world, { calls: ['w1'] });
  const lifetime = mode === 'overtaking' ? 1 : Infinity;
  expect(run(world, { calls: [first, 'x1'], onRestart, lifetime }).state.mode).toBe(mode);
});

test('a log that would grow past a limit is no longer repeated', () => {
  const { state } = run(newWorld(true), { calls: ['w1'] });
  const step = { type: 'stepAsked', digest: '', hash: '' };
  const atOp = (count) => decide({ ...state, position: { count: count - 1, lastId: '' } }, step).write.log;
  expect([atOp(MAX_LOGGED_OPS).isRepeatable, atOp(MAX_LOGGED_OPS + 1).isRepeatable]).toEqual([true, false]);
  const large = decide(state, { type: 'stepFinished', outcome: {}, bytes: MAX_INHERITED_BYTES }).state;
  const { log } = decide(large, { type: 'jobOrdered', jobId: 'next', isNew: true }).write;
  expect(log).toMatchObject({ inherited: [], isRepeatable: false });
});
