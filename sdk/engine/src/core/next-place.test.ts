import { describe, expect, test } from 'vitest';
import { isMet, MAX_AVOIDED, MAX_FAILURES, newRecord, nextPlace } from './next-place.js';

const SEEDS = 400;
const MAX_MOVES = Object.values(MAX_FAILURES).reduce((sum, limit) => sum + limit);
const opFailed = (code, retryable = false) => ({ type: 'opFailed', op: 'task.t', code, retryable, isTheTask: true });
/** What a host of each kind does with a job. A good one finishes it. */
const HOSTS = {
  good: undefined,
  refuses: opFailed('invalid_args'),
  lacksProgram: opFailed('program_unavailable'),
  exits127: { type: 'taskFailed', exitCode: 127 },
  full: opFailed('disk_full', true),
  fails: { type: 'taskFailed', exitCode: 1 },
  crashes: opFailed('executor_lost', true),
  withdraws: opFailed('unsupported_op'),
  handsBack: opFailed('handed_back'),
  errs: opFailed('internal_error', true),
  dies: { type: 'runnerLost', isBlameless: false },
  pauses: { type: 'runnerLost', isBlameless: true },
  blocked: { type: 'taskBlocked' },
};

function randomOf(seed) {
  let state = seed * 2_654_435_761;
  return (below) => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((state / 2 ** 32) * below);
  };
}

/** One attempt, on a gateway that picks any runner that the order allows. */
function attempt(
  record,
  hosts,
  random,
  { isReady = (id) => hosts[id] !== 'blocked', kindOf = (id) => hosts[id] } = {},
) {
  const allowed = (avoid) => Object.keys(hosts).filter((id) => !avoid.includes(id));
  const outlook = ({ avoid }) => ({
    reason: allowed(avoid).length > 0 ? 'busy' : 'avoided',
    freeSlots: allowed(avoid).length,
    readyRunners: allowed(avoid).filter(isReady).length,
  });
  const runs = [];
  let [avoided, runnerId, tries] = [[], undefined, 0];
  let event = record.isTask ? { type: 'attemptBegan' } : undefined;
  for (;;) {
    if (event !== undefined) {
      const decision = nextPlace(record, { ...event, tries }, { runnerId, avoided });
      const choice = decision.choices.find((each) => isMet(each, outlook(each)));
      for (const { avoid } of decision.choices) if (avoid.length > MAX_AVOIDED) throw new Error('avoids too many');
      if (choice !== undefined) [record, avoided, tries] = [decision.record, choice.avoid, 0];
      else if (decision.otherwise === 'end') return { end: 'failed', runs, record: decision.record };
      else if (decision.otherwise === 'stay') return { end: 'waits', runs, record };
    }
    if (tries === 0 && allowed(avoided).length === 0) {
      event = { type: 'queued', unreachableMs: 61_000, isWorking: false };
      continue;
    }
    if (tries === 0) runnerId = allowed(avoided)[random(allowed(avoided).length)];
    tries += 1;
    if (runs.push(runnerId) > 4 * MAX_MOVES + 4) throw new Error('the work does not end');
    event = HOSTS[kindOf(runnerId)];
    if (event === undefined) return { end: 'done', runs, record };
  }
}

function forSeeds(kinds, check, { withGood = false, most = 6 } = {}) {
  for (let seed = 1; seed <= SEEDS; seed += 1) {
    const random = randomOf(seed);
    const drawn = Array.from({ length: 1 + random(most) }, () => kinds[random(kinds.length)]);
    const hosts = Object.fromEntries([...drawn, ...(withGood ? ['good'] : [])].map((kind, at) => [`h${at}`, kind]));
    try {
      check(hosts, random);
    } catch (cause) {
      throw new Error(`seed ${seed}: ${JSON.stringify(hosts)}`, { cause });
    }
  }
}

const isOnceEach = (runs) => new Set(runs).size === runs.length;

describe('on any fleet', () => {
  test.each([true, false])('work ends, also if hosts change and report nonsense (a task: %s)', (isTask) => {
    const bad = Object.keys(HOSTS).slice(1);
    const check = (hosts, random) => {
      const moods = [random(bad.length), random(bad.length)];
      const lying = { isReady: () => true, kindOf: () => bad[moods[random(2)]] };
      expect(attempt(newRecord(isTask), hosts, random, lying).end).not.toBe('done');
    };
    forSeeds(bad, check, { most: 40 });
  });

  test('a job reaches the one good host without a retry, and asks no host twice', () => {
    const check = (hosts, random) => {
      const { end, runs } = attempt(newRecord(true), hosts, random);
      expect([end, isOnceEach(runs)]).toEqual(['done', true]);
    };
    forSeeds(['refuses', 'lacksProgram', 'exits127', 'full'], check, { withGood: true });
  });

  test('a job fails for its values only when every host has refused them', () => {
    forSeeds(['refuses', 'fails', 'lacksProgram'], (hosts, random) => {
      const { runs } = attempt(newRecord(true), hosts, random);
      if (hosts[runs.at(-1)] !== 'refuses') return;
      expect(new Set(Object.values(hosts))).toEqual(new Set(['refuses']));
      expect(runs.toSorted()).toEqual(Object.keys(hosts));
    });
  });

  test('retries try every host once, and then go on without repeating the last', () => {
    forSeeds(['fails'], (hosts, random) => {
      const count = Object.keys(hosts).length;
      const all = [];
      for (let record = newRecord(true); all.length < 2 * count + 1; ) {
        const result = attempt(record, hosts, random);
        expect(result.runs).toHaveLength(1);
        if (count > 1) expect(result.runs[0]).not.toBe(all.at(-1));
        all.push(...result.runs);
        ({ record } = result);
      }
      expect(isOnceEach(all.slice(0, count))).toBe(true);
    });
  });

  test('an input that crashes every executor runs three times, on as many hosts as there are', () => {
    forSeeds(['crashes'], (hosts, random) => {
      const { end, runs } = attempt(newRecord(true), hosts, random);
      expect([end, runs.length, new Set(runs).size]).toEqual(['failed', 3, Math.min(3, Object.keys(hosts).length)]);
    });
  });

  test('a job that cannot start finds an idle host, and otherwise stays after it has asked each host once', () => {
    forSeeds(['blocked', 'blocked', 'good'], (hosts, random) => {
      const { end, runs } = attempt(newRecord(true), hosts, random);
      expect([end, isOnceEach(runs)]).toEqual([Object.values(hosts).includes('good') ? 'done' : 'waits', true]);
    });
  });
});

describe('in the queue', () => {
  const queued = (record, avoided, unreachableMs) =>
    nextPlace(record, { type: 'queued', unreachableMs, isWorking: unreachableMs === 0 }, { avoided }).choices;
  const retry = { ...newRecord(true), failedOn: ['a'] };

  test('a retry waits for a busy host, and returns to its first one when no other works', () => {
    expect(queued(retry, ['a'], 0)).toEqual([]);
    expect(queued(retry, ['a'], 1)).toEqual([{ avoid: [], needs: 'working' }]);
  });

  test('a job that left a busy host accepts it again if the other host has become busy too', () => {
    const record = { ...retry, failures: [{ kind: 'blocked', runnerId: 'b' }] };
    expect(queued(record, ['a', 'b'], 0)).toEqual([{ avoid: ['a'], needs: 'working' }]);
  });

  test('video work stops avoiding a runner after a minute without another match', () => {
    expect(queued(newRecord(false), ['a'], 60_000)).toEqual([]);
    expect(queued(newRecord(false), ['a'], 60_001)).toEqual([{ avoid: [], needs: 'nothing' }]);
  });
});

test('only the last run of a job that has crashed runs alone', () => {
  const crash = (record) => nextPlace(record, { ...HOSTS.crashes, tries: 1 }, { runnerId: 'a', avoided: [] });
  const first = crash(newRecord(true));
  expect([first.runsAlone, crash(first.record).runsAlone]).toEqual([false, true]);
});

test('the exit code 127 does not wait for disconnected hosts, but a missing program does', () => {
  const waits = (event) =>
    nextPlace(newRecord(true), { ...event, tries: 1 }, { runnerId: 'a', avoided: [] }).awaitsAbsent === true;
  expect([waits(HOSTS.exits127), waits(HOSTS.lacksProgram)]).toEqual([false, true]);
});
