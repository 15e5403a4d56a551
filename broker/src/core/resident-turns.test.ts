/** What the jobs of a resident executor pass during a turn whose length the owner has set. */
import { describe, expect, it } from 'vitest';
import { ResidentHost } from '../../tests/resident-host.js';

const LONG = { timeout_ms: 80_000_000 };
const GPU = { uses: ['gpu'], ...LONG };
const TURN = { turn_ms: 600_000 };
const RELAY = { hold_id: 'r', name: 'relay', uses: ['gpu'], timeout_ms: 9_000, waits: true };

/** `b` has been loaded for a second, and runs `first`. */
function working(rules: object = TURN, policy?: object) {
  const h = new ResidentHost({ a: rules, b: rules }, policy);
  h.executor('other');
  h.load('a');
  h.exit('a');
  h.load('b');
  const first = h.submit('b', LONG);
  h.started();
  return { h, first };
}

describe('without turn_ms', () => {
  it.each([
    ['an encode', (h) => h.submit('other', GPU)],
    ["a client's request", (h) => h.ask('hold', RELAY)],
  ])('%s that has asked earlier goes first', (_, ask) => {
    const { h, first } = working({});
    ask(h);
    h.submit('b');
    expect([h.finish(first), h.exit('b').length + Number(h.ask('hold', RELAY).state === 'held')]).toEqual([[], 1]);
    expect(h.states).toBe('');
  });
});

describe('with turn_ms', () => {
  it.each([
    [{}, 40],
    [TURN, 2],
  ])('with the rules %j, twenty files for an encode and two models cause %i loads', (rules, loads) => {
    const { h, first } = working(rules);
    h.pass(600_000);
    for (let file = 0; file < 20; file++) for (const task of ['other', 'a', 'b']) h.submit(task, GPU);
    expect(h.workOff([first])).toMatchObject({ length: loads });
    expect(h.journal.load().jobs).toEqual([]);
  });

  it('jobs pass an encode until the turn is over', () => {
    const { h, first } = working();
    const [encode, second] = [h.submit('other', GPU), h.submit('b'), h.submit('b')];
    h.pass(598_900);
    expect(h.finish(first)).toEqual([second]);
    h.pass(200);
    expect([h.finish(second), h.exit('b')]).toEqual([[], [encode]]);
  });

  it('a turn may be shorter than the default one', () => {
    const { h, first } = working({ turn_ms: 1_000 });
    const [other] = [h.submit('a'), h.submit('b')];
    expect([h.finish(first), h.exit('b'), h.load('a')]).toEqual([[], [], [other]]);
  });

  it('a turn goes on under a new broker, and follows a reload', () => {
    const { h, first } = working();
    h.finish(first);
    h.crash();
    h.executor('other');
    h.load('b');
    const [second, encode, third] = [h.submit('b'), h.submit('other', GPU), h.submit('b'), h.submit('b')];
    expect([h.started(), h.finish(second)]).toEqual([[second], [third]]);
    h.setRules('b', { turn_ms: undefined });
    expect([h.finish(third), h.exit('b')]).toEqual([[], [encode]]);
  });

  it('an executor without a job is evicted at once', () => {
    const { h, first } = working();
    const encode = h.submit('other', GPU);
    expect([h.finish(first), h.states, h.exit('b')]).toEqual([[], 'b unloading', [encode]]);
  });

  it.each([
    ['an encode of higher priority', 'other', { ...GPU, priority: 1 }],
    ["another model's job of higher priority", 'a', { priority: 1 }],
    ['a job for the whole host', 'other', { exclusive: true }],
    ["another model's job for the whole host", 'a', { exclusive: true }],
  ])('%s goes next', (_, task, options) => {
    const { h, first } = working();
    const next = h.submit(task, options);
    h.submit('b');
    expect([h.finish(first), h.states]).toEqual([[], 'b unloading']);
    expect([...h.exit('b'), ...(task === 'a' ? h.load('a') : [])]).toEqual([next]);
  });

  it.each([
    ['named units', { units: { gpu: ['0'] } }],
    ['a count', { resources: { gpu: 1 } }],
  ])("jobs pass a client's request for %s, which stays ahead of later encodes", (_, policy) => {
    const { h, first } = working(TURN, policy);
    h.ask('hold', RELAY);
    const [, second, third] = [h.submit('other', GPU), h.submit('b'), h.submit('b', { exclusive: true })];
    expect([h.finish(first), h.finish(second), h.finish(third)]).toEqual([[second], [third], []]);
    h.ask('hold', RELAY);
    expect([h.exit('b'), h.ask('hold', RELAY).state]).toEqual([[], 'held']);
  });

  it("steps pass an encode and a client's request, also behind a whole-host job that waits for their script", () => {
    const { h, first } = working();
    const parent = h.submit('other', LONG);
    h.started();
    h.ask('hold', RELAY);
    h.submit('other', GPU);
    h.submit('other', { exclusive: true });
    const step = h.submit('b', { parent, step: 'one' });
    expect(h.finish(first)).toEqual([step]);
  });

  it('a job does not pass an earlier one of its own executor', () => {
    const { h, first } = working(TURN, { units: { gpu: ['0'] }, resources: { disk: 2 } });
    const copy = h.submit('other', { uses: ['disk'] });
    const large = h.submit('b', { uses: { disk: 2 } });
    h.submit('b', { uses: { disk: 1 } });
    expect([h.started(), h.finish(first), h.finish(copy)]).toEqual([[copy], [], [large]]);
  });

  it("a job waits for the units that a running job holds, even during its executor's turn", () => {
    const { h, first } = working(TURN, { units: { gpu: ['0', '1'] } });
    const [encode, both] = [h.submit('other', GPU), h.submit('b', { uses: { gpu: 2 } })];
    expect([h.started(), h.finish(first), h.finish(encode)]).toEqual([[encode], [], [both]]);
  });
});
