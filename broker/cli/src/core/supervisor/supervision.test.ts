import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  beginPart,
  DEFAULT_RESTART_POLICY,
  isGivenUp,
  type PartInput,
  type PartState,
  type PartStep,
  policyForExecutors,
  type RestartPolicy,
  stepPart,
} from './supervision.js';

const policy: RestartPolicy = { ...DEFAULT_RESTART_POLICY, maxDeaths: 3, windowMs: 60_000 };
const died: PartInput = { type: 'exited', code: 1, signal: null };
const killed: PartInput = { type: 'exited', code: null, signal: 'SIGKILL' };
const started: PartInput = { type: 'started', pid: 7 };
const elapsed: PartInput = { type: 'timeElapsed' };
const stop: PartInput = { type: 'stopRequested' };

/** Feeds inputs at given times, starting at 0. */
function play(inputs: readonly [number, PartInput][], by: RestartPolicy = policy): PartStep {
  let step = beginPart(0, by);
  for (const [now, input] of inputs) step = stepPart(step.state, input, now, by);
  return step;
}
const names = (step: PartStep): string[] => step.effects.map((effect) => effect.type);

describe('a component of up', () => {
  it('is spawned as soon as it begins', () => {
    expect(beginPart(0, policy)).toMatchObject({ state: { phase: 'starting' }, effects: [{ type: 'spawn' }] });
  });

  it('that dies has its process group killed and restarts after the first backoff', () => {
    const dead = play([
      [10, started],
      [1_000, killed],
    ]);
    expect(dead.state).toMatchObject({ phase: 'waiting', until: 1_500, lastExit: { signal: 'SIGKILL', at: 1_000 } });
    expect(dead.effects).toEqual([
      { type: 'reapGroup', pid: 7 },
      { type: 'wakeAt', at: 1_500 },
    ]);
    const again = stepPart(dead.state, elapsed, 1_500, policy);
    expect(again).toMatchObject({ state: { phase: 'starting', restarts: 1 }, effects: [{ type: 'spawn' }] });
  });

  it('that was asked to stop has its group ended before it counts as stopped', () => {
    const gone = play([
      [10, started],
      [20, stop],
      [30, killed],
    ]);
    expect(gone.effects).toEqual([
      { type: 'reapGroup', pid: 7 },
      { type: 'settled', outcome: 'stopped' },
    ]);
  });

  it('that dies in a job is neither given up nor slowed down, whatever its exit code', () => {
    const inJob: PartInput = { type: 'exited', code: 2, signal: null, inJob: true };
    const dead = play(
      [
        [10, started],
        [1_000, inJob],
      ],
      { ...policy, maxDeaths: 0 },
    );
    expect(dead.state).toMatchObject({ phase: 'waiting', until: 1_500, deaths: [], pauseMs: 500 });
  });

  it.each([
    ['cleanly without work', 0, false],
    ['with an error after work', 1, true],
  ])('that exits %s backs off and is given up', (_, code, hasWorked) => {
    const life = (at: number): [number, PartInput][] => [
      [at, elapsed],
      [at, started],
      [at, { type: 'exited', code, signal: null, hasWorked }],
    ];
    expect(play([0, 5_000].flatMap(life)).state).toMatchObject({ phase: 'waiting', until: 6_000 });
    expect(play([0, 5_000, 10_000, 15_000].flatMap(life)).state.phase).toBe('failed');
  });

  it('that exits cleanly after work starts again at once and any number of times, unless it is stopped', () => {
    const renewed: PartInput = { type: 'exited', code: 0, signal: null, hasWorked: true };
    const atOnce = (inputs: PartInput[]): PartStep => play(inputs.map((input) => [0, input]));
    expect(atOnce([started, stop, renewed]).state.phase).toBe('stopped');
    const last = atOnce(Array.from({ length: 50 }, () => [started, renewed]).flat());
    expect(last.state).toMatchObject({ phase: 'starting', deaths: [], restarts: 50, hasCrashed: false });
    expect(names(last)).toEqual(['reapGroup', 'spawn']);
  });

  it('counts as crashed until its next process connects, however slow it is', () => {
    const connected: PartInput = { type: 'connected' };
    const hourly = (...inputs: PartInput[]): boolean =>
      play(inputs.map((input, hour) => [hour * 3_600_000, input])).state.hasCrashed;
    expect(hourly(started)).toBe(false);
    expect(hourly(started, died, elapsed, started, connected)).toBe(false);
    expect(hourly(started, died, connected, elapsed, started, elapsed)).toBe(true);
  });

  it('is not started before its backoff is over', () => {
    const early = play([
      [10, started],
      [1_000, died],
      [1_499, elapsed],
    ]);
    expect(early).toMatchObject({ state: { phase: 'waiting' }, effects: [{ type: 'wakeAt', at: 1_500 }] });
  });

  it('doubles its backoff after each crash, up to the maximum', () => {
    const generous: RestartPolicy = { ...policy, maxDeaths: 100, maxPauseMs: 3_000 };
    let step = beginPart(0, generous);
    let now = 0;
    const pauses: number[] = [];
    for (let n = 0; n < 5; n += 1) {
      step = stepPart(step.state, started, now, generous);
      step = stepPart(step.state, died, now, generous);
      if (step.state.phase !== 'waiting') throw new Error('not waiting');
      pauses.push(step.state.until - now);
      now = step.state.until;
      step = stepPart(step.state, elapsed, now, generous);
    }
    expect(pauses).toEqual([500, 1_000, 2_000, 3_000, 3_000]);
  });

  it('that ran steadily has its backoff reset', () => {
    const step = play([
      [0, started],
      [0, died],
      [500, elapsed],
      [500, started],
      [500 + policy.steadyAfterMs, died],
    ]);
    expect(step.state).toMatchObject({ phase: 'waiting', until: 1_000 + policy.steadyAfterMs });
  });

  it('that dies too often within the window is given up', () => {
    let step = beginPart(0, policy);
    for (let n = 0; n < 4; n += 1) {
      step = stepPart(step.state, started, n * 10_000, policy);
      step = stepPart(step.state, died, n * 10_000, policy);
      if (n < 3) step = stepPart(step.state, elapsed, n * 10_000 + 9_000, policy);
    }
    expect(step.state).toMatchObject({ phase: 'failed', reason: 'died 4 times within 1 minutes' });
    expect(names(step)).toEqual(['reapGroup', 'settled']);
  });

  it.each([2, 5, 77, 78])('that ends with exit code %i is given up at once', (code) => {
    const step = play([
      [0, started],
      [5, { type: 'exited', code, signal: null }],
    ]);
    expect(step.state.phase).toBe('failed');
  });

  it('that is an executor and cannot work yet is retried every 30 s, without counting as a crash', () => {
    const executor = policyForExecutors(policy);
    let step = beginPart(0, executor);
    for (let n = 0; n < 10; n += 1) {
      const now = n * 30_000;
      step = stepPart(step.state, started, now, executor);
      step = stepPart(step.state, { type: 'exited', code: 78, signal: null }, now, executor);
      expect(step.state).toMatchObject({ phase: 'waiting', until: now + 30_000, deaths: [] });
      step = stepPart(step.state, elapsed, now + 30_000, executor);
    }
  });

  it('that falls silent is killed, and started again like any other that died', () => {
    const silent = play([
      [0, started],
      [10, { type: 'fellSilent' }],
    ]);
    expect(silent).toMatchObject({ state: { phase: 'running' }, effects: [{ type: 'kill', pid: 7 }] });
    expect(stepPart(silent.state, killed, 20, policy).state).toMatchObject({ phase: 'waiting', until: 520 });
    expect(play([[0, { type: 'fellSilent' }]]).effects).toEqual([]);
  });

  it('that cannot be spawned is given up', () => {
    const step = play([[0, { type: 'spawnFailed', message: 'ENOENT' }]]);
    expect(step.state).toMatchObject({ phase: 'failed', reason: 'cannot be started: ENOENT' });
  });

  it.each([
    ['starting', [] as [number, PartInput][], 'stopping', []],
    ['running', [[0, started]] as [number, PartInput][], 'stopping', ['terminate']],
    [
      'waiting',
      [
        [0, started],
        [1, died],
      ] as [number, PartInput][],
      'stopped',
      ['settled'],
    ],
    ['failed', [[0, { type: 'spawnFailed', message: 'x' }]] as [number, PartInput][], 'stopped', ['settled']],
  ])('is asked to stop while %s', (_phase, before, after, effects) => {
    const step = play([...before, [10, stop]]);
    expect([step.state.phase, names(step)]).toEqual([after, effects]);
  });

  it('that is stopped in the middle of its start is ended as soon as its process is known', () => {
    const step = play([
      [0, stop],
      [1, started],
    ]);
    expect(step).toMatchObject({ state: { phase: 'stopping', pid: 7 }, effects: [{ type: 'terminate', pid: 7 }] });
    expect(stepPart(step.state, killed, 2, policy)).toMatchObject({ state: { phase: 'stopped' } });
  });

  it('is never spawned twice, and never after a stop, whatever happens', () => {
    const inputs = fc.constantFrom(
      started,
      died,
      killed,
      elapsed,
      stop,
      { type: 'fellSilent' } as PartInput,
      {
        type: 'spawnFailed',
        message: 'x',
      } as PartInput,
    );
    fc.assert(
      fc.property(fc.array(fc.tuple(fc.nat(5_000), inputs), { maxLength: 60 }), (events) => {
        let state: PartState = beginPart(0, policy).state;
        let alive = 1; // spawned and not known to be gone
        let stopped = false;
        let now = 0;
        for (const [later, input] of events) {
          now += later;
          const before = state;
          const step = stepPart(state, input, now, policy);
          state = step.state;
          stopped ||= input.type === 'stopRequested';
          if (before.phase !== state.phase && (state.phase === 'waiting' || state.phase === 'failed')) alive -= 1;
          for (const effect of step.effects) {
            if (effect.type !== 'spawn') continue;
            alive += 1;
            expect(stopped).toBe(false);
            expect(alive).toBe(1);
          }
        }
      }),
    );
  });
});

describe('a resident executor that was given up', () => {
  const resident = { ...policyForExecutors(DEFAULT_RESTART_POLICY), maxDeaths: 1, awaitsTurn: true };
  const needed: PartInput = { type: 'needed' };
  const at = (now: number, ...inputs: PartInput[]): [number, PartInput][] => inputs.map((input) => [now, input]);
  const givenUp = [...at(0, needed, started, died), ...at(500, elapsed, needed, started, died)];
  const tried = [...givenUp, ...at(900_000, elapsed, needed, started)];

  it('starts in its turn after two minutes, and not before', () => {
    expect(play(givenUp, resident).effects.at(-1)).toEqual({ type: 'wakeAt', at: 120_500 });
    expect(names(play([...givenUp, ...at(120_499, elapsed, needed)], resident))).toEqual([]);
    expect(play([...givenUp, ...at(120_500, elapsed)], resident)).toMatchObject({
      state: { phase: 'failed' },
      effects: [],
    });
    expect(names(play([...givenUp, ...at(120_500, elapsed, needed)], resident))).toEqual(['spawn']);
  });

  it('stays given up during a retry, and after a retry that fails', () => {
    expect(isGivenUp(play(tried, resident).state)).toBe(true);
    const { state } = play([...tried, ...at(900_000, died)], resident);
    expect(state).toMatchObject({ phase: 'failed', restarts: 2, retry: { at: 1_020_000 } });
  });

  it('has the usual backoff again once it has connected', () => {
    const { state } = play([...tried, ...at(900_000, { type: 'connected' }, died)], resident);
    expect([state.phase, isGivenUp(state)]).toEqual(['waiting', false]);
  });

  it.each([
    [
      'an exit code that a restart would not fix',
      [...tried, ...at(900_000, { type: 'exited', code: 2, signal: null })],
    ],
    ['a stop', [...givenUp, ...at(600, stop)]],
  ])('is not tried again after %s', (_, inputs) => {
    expect(names(play([...inputs, ...at(9_000_000, elapsed, needed)], resident))).toEqual([]);
  });
});
