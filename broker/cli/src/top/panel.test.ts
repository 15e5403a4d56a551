import { describe, expect, it } from 'vitest';
import { cellsOf } from '../terminal/cells.js';
import { colorsFor, printable } from '../terminal/terminal.js';
import { openPanel, step } from './panel.js';
import { render } from './view.js';

const NOW = 1_800_000_000_000;
const HOST = {
  ...{ state: 'healthy', troubles: [], warnings: [], resources: [], up: null, bridge: { jobs: [] }, bencher: {} },
  work: { isOpen: true, code: null },
  pauses: [],
  broker: { answers: true },
};
const job = (id, state, more = {}) => ({
  ...{ id, shortId: id.padEnd(8, '0'), from: 'local', name: `job ${id}`, state, status: state, since: NOW - 75_000 },
  ...{ endedAt: null, progress: null, holds: '', priority: 0, ...more },
});
const snapshot = (more) => ({ at: NOW, host: HOST, running: [], waiting: [], failed: [], unlisted: 0, ...more });
const [a, b, c] = ['a', 'b', 'c'].map((id) => job(id, 'waiting'));

/** Inputs are keys, snapshots or whole inputs. */
function play(first, inputs, size = { columns: 80, rows: 24 }) {
  let panel = openPanel(snapshot(first), size);
  const commands = [];
  for (const each of inputs) {
    const other = each.type ? each : { type: 'hostRead', snapshot: snapshot(each) };
    const next = step(panel, typeof each === 'string' ? { type: 'keyPressed', key: each } : other);
    panel = next.panel;
    if (next.effect) commands.push(next.effect === 'quit' ? 'quit' : [next.effect.name, ...next.effect.args].join(' '));
  }
  const lines = render(panel, colorsFor({}, false)).map((line) => printable(line));
  return { commands, lines, screen: lines.join('\n') };
}

describe('keys', () => {
  it('are not offered without a keyboard', () => {
    const lines = render(openPanel(snapshot({}), { columns: 80, rows: 24 }, false), colorsFor({}, false));
    expect(lines.at(-1)).toMatch(/^Ctrl-C quit/);
  });

  it("do not offer to retry a gateway's job", () => {
    const { screen } = play({ failed: [job('f', 'failed', { from: 'gateway' })] }, ['j', 'r']);
    expect(screen).toContain('Only the server that sent f0000000 can retry it.');
  });

  it("state the consequences for a gateway's job before they act", () => {
    const resumeBy = new Date(2027, 0, 15, 10, 42).toISOString();
    const jobs = [
      { jobId: 'a', isReplayed: false, resumeBy, finishBy: resumeBy },
      { jobId: 'b', isReplayed: true },
    ];
    const running = ['a', 'b'].map((id) => job(id, 'running', { from: 'gateway', name: 'long '.repeat(40) }));
    const shown = (...keys) => play({ host: { ...HOST, bridge: { jobs } }, running }, keys).screen.replace(/\s+/g, ' ');
    expect(shown('j', 'c')).toContain('Its workflow run fails and must be started again. Cancel a0000000');
    expect(shown('j', 'j', 'c')).toContain('Hand back b0000000');
    expect(shown('P')).toMatch(
      /hands 1 job back .* A workflow run fails unless you resume and finish by .*10:42\. \[y/,
    );
  });

  it("name a gateway's job in a pause's notice as its row does", () => {
    const [jobId, resumeBy] = ['0123456789abcdef', new Date(NOW).toISOString()];
    const bridge = { alive: true, jobs: [{ jobId, isReplayed: true, resumeBy, finishBy: resumeBy }] };
    const host = { ...HOST, bridge, work: { isOpen: false, code: 'owner', until: null, note: null } };
    const running = [job(jobId, 'running', { from: 'gateway', shortId: '0123456789ab' })];
    expect(play({ host, running }, []).screen).toContain('0123456789ab: its session ends');
  });

  it('keep a pause, with its end and note', () => {
    const work = { isOpen: false, code: 'owner', until: new Date(NOW + 90_000).toISOString(), note: '-x y' };
    expect(play({ host: { ...HOST, work } }, ['p', 'P', 'y']).commands).toEqual(['pause --now --for=90s --note=-x y']);
  });

  it('ask with both ends of a long name', () => {
    const long = { ...a, name: `train ${'--option value '.repeat(20)}--seed 17` };
    expect(play({ waiting: [long] }, ['j', 'c']).screen).toMatch(/Cancel a0+, train .*\n….*--seed 17\? \[y\/N\]/);
  });

  it.each([
    [['c', 'y'], []],
    [['down', 'c'], []],
    [['down', 'c', 'enter', 'y'], []],
    [['down', 'c', 'y'], ['cancel a']],
    [['down', 'r', 'y'], []],
    [['end', 'r', 'y'], ['retry f']],
    [['end', 'c', 'y'], []],
    [['down', '+', 'enter'], ['priority -- 8 a']],
    [['down', '-', 'enter'], ['priority -- -1 a']],
    [['down', '+', '-', 'enter', '2', 'x', '5', '0', 'backspace', 'enter'], ['priority -- -25 a']],
    [['down', '+', 'escape', 'enter'], []],
    [['P', 'n'], []],
    [
      ['p', 'P', 'y', 'u', 'q'],
      ['pause', 'pause --now', 'resume', 'quit'],
    ],
    [['down', 'o', 'q'], []],
  ])('%j run %j', (keys, commands) => {
    const lists = { waiting: [a, { ...b, priority: 7 }], failed: [job('f', 'failed')] };
    expect(play(lists, keys).commands).toEqual(commands);
  });

  it('act on the selected job after the rows have moved', () => {
    const moved = { running: [job('b', 'running')], waiting: [c, a] };
    expect(play({ waiting: [a, b, c] }, ['j', 'j', moved, 'c', { waiting: [c] }, 'y']).commands).toEqual(['cancel b']);
  });

  it('act on no other job when the selected one is gone', () => {
    const { commands, screen } = play({ waiting: [a, b] }, ['j', { waiting: [b] }, 'c']);
    expect([commands, screen]).toEqual([[], expect.stringContaining('Select a job first')]);
  });

  it('keep an ended job in its position until the selection moves on', () => {
    const ended = { waiting: [a, c], selected: job('b', 'cancelled', { endedAt: NOW }) };
    expect(play({ waiting: [a, b, c] }, ['j', 'j', ended]).screen).toMatch(/job a.*\n> b0.*cancelled.*\n.*job c/);
    expect(play({ waiting: [a, b, c] }, ['j', 'j', ended, 'j', ended]).screen).toMatch(/job a.*\n> c0/);
  });

  it.each([
    ['result', false],
    ['error', true],
  ])('show their %s (still visible after a minute: %s)', (kind, stays) => {
    const ended = { type: 'commandEnded', message: { text: 'its text', kind } };
    expect(play({}, ['p', ended, { at: NOW + 1_000 }]).screen).toContain('its text');
    expect(play({}, ['p', ended, { at: NOW + 60_000 }]).screen.includes('its text')).toBe(stays);
  });

  it('hold the output still while it is scrolled', () => {
    const read = (last) => ({
      type: 'outputRead',
      id: 'a',
      text: Array.from({ length: last }, (_, at) => `L${at + 1}\n`).join(''),
    });
    expect(play({ waiting: [a] }, ['j', 'o', read(50), 'k', read(60)]).lines[21]).toBe('L49');
    expect(play({ waiting: [a] }, ['j', 'o', read(50), 'home']).lines[2]).toBe('L1');
    expect(play({ waiting: [a] }, ['j', 'o', read(50), 'k', 'end', read(60)]).lines[21]).toBe('L60');
  });
});

describe('the screen', () => {
  const progress = { stage: null, percent: 54.2, detail: 'speed 7.2x eta 0:12' };
  const busy = {
    host: {
      ...HOST,
      resources: [
        { name: 'gpu', used: 1, holders: [{ executor: 'stt', resident: 'loaded' }], capacity: 2, waiting: 4_000 },
      ],
    },
    running: [
      job('r', 'running', { from: 'gateway', name: 'ポッドキャスト 12 (acme)', progress }),
      job('s', 'running', { holds: 'gpu 0' }),
    ],
    waiting: Array.from({ length: 40 }, (_, at) =>
      job(`w${at}-`, 'waiting', {
        name: `python3 train.py --config base.yaml --seed ${at} --epochs 200 --out results`,
        status: 'waiting for resource gpu, held by job s0000000',
      }),
    ),
    unlisted: 3_960,
    failed: [job('f', 'failed', { status: 'failed: cp exited with code 1: no room', endedAt: NOW - 120_000 })],
  };

  it('shows who fills a card on 80x24, however long its name is', () => {
    const card = (index, name, foreignGib, holders) => ({
      index,
      name,
      total_mib: 49_140,
      used_mib: 40_960,
      foreign_mib: foreignGib * 1024,
      holders,
    });
    const cards = [
      card('0', 'NVIDIA RTX 6000 Ada Generation', 30, [{ job_id: '', task: 'executor stt' }]),
      card('1', 'NVIDIA GeForce RTX 4090', 0, [{ job_id: 's0000000', task: 'command' }]),
    ];
    const status = 'waiting for GPU 0, where python3 (pid 7804) uses 30.0 of 48 GiB; to run beside it, use gpu_gib';
    const waiting = [job('w', 'waiting', { name: busy.waiting[0].name, status })];
    const { screen } = play({ host: { ...HOST, gpus: { found: true, cards } }, waiting }, []);
    expect(screen).toMatch(/gpu 0 .* 40.0 of 48 GiB used · others 30.0 GiB · executor stt/);
    expect(screen).toMatch(/gpu 1 .* 40.0 of 48 GiB used · s0000000 · RTX 4090/);
    expect(screen).toMatch(/train.* GPU 0$/m);
  });

  it('shows every section on 80x24, in aligned columns', () => {
    const { lines, screen } = play(busy, []);
    expect(lines.slice(2, 8).map((line) => line.replace(/─+$/, ''))).toEqual([
      '  JOB       OWNER    NAME                         TIME  STATUS',
      '─ Running ',
      '  r0000000  gateway  ポッドキャスト 12 (acme)    1m15s  ███░░░ 54 %  0:12 left',
      '  s0000000  local    job s                       1m15s  running · holds gpu 0',
      '─ Waiting 1-9 of 4000 ',
      expect.stringMatching(/--seed 0 .* resource gpu$/),
    ]);
    expect(screen).toMatch(
      /1 of 2 in use · stt loaded · 4000 waiting\n.*Recent failures.*\n.*2m ago {2}exit 1: no room/,
    );
    expect(lines.at(-1)).toBe('↑↓ move  o output  c cancel  r retry  +- priority  p pause  P pause now  q quit');
    expect(Math.max(...lines.map(cellsOf))).toBe(80);
  });

  it('has no column of owners while all listed jobs are local', () => {
    const local = { running: [busy.running[1]] };
    expect(play(local, []).lines.filter((line) => /JOB|s0000000/.test(line))).toEqual([
      '  JOB       NAME             TIME  STATUS',
      '  s0000000  job s           1m15s  running · holds gpu 0',
    ]);
    expect(play(local, [], { columns: 50, rows: 24 }).screen).toMatch(/^ {2}NAME +STATUS$/m);
    const failed = [{ ...busy.failed[0], from: 'bencher' }];
    expect(play({ ...local, failed }, []).screen).toMatch(/JOB +OWNER +NAME[\s\S]*s0000000 +local +job s/);
  });

  it('tells a suspended job from one that calls its own stage "paused"', () => {
    const paused = { stage: 'paused', percent: 50, detail: null };
    const held = job('r', 'running', { suspended: true, progress: { ...paused, suspended: true } });
    const { lines, screen } = play({ running: [held, job('s', 'running', { progress: paused })] }, []);
    expect(lines[0]).toContain('1 running · 1 suspended · 0 waiting');
    expect(screen).toMatch(/1m15s {2}suspended at 50 %\n.*█░+ paused at 50 %/);
  });

  it('shortens the error of a program on a fleet', () => {
    const failed = [{ ...busy.failed[0], status: 'failed: on a: cp exited with code 2' }];
    expect(play({ ...busy, failed }, []).screen).toContain('on a: exit 2');
  });

  it('uses a larger window', () => {
    const { screen } = play(busy, [], { columns: 160, rows: 50 });
    expect(screen).toContain('Waiting 1-34 of 4000');
    expect(screen).toContain(busy.waiting[33].name);
  });

  it('keeps the selection and a prompt visible at any size', () => {
    for (const columns of [1, 20, 41, 69, 80])
      for (const rows of [1, 2, 3, 5, 11, 12, 13, 30]) {
        const { lines, screen } = play(busy, ['j', 'pageDown', 'j', 'j'], { columns, rows });
        expect(lines).toHaveLength(rows);
        if (rows >= 3 && columns >= 20) expect(screen, `${columns}x${rows}`).toMatch(/^> /m);
        expect(play(busy, ['j', 'c'], { columns, rows }).screen).toContain('[y/N]');
        expect(play(busy, ['j', 'o', 'k'], { columns, rows }).lines).toHaveLength(rows);
      }
  });

  it('names problems and both kinds of pause, and offers to resume', () => {
    const troubles = [{ message: 'task stt is given up', fix: 'reelhost restart stt' }];
    const work = { isOpen: false, code: 'owner', note: 'mine\x1b[2J', until: null };
    const { lines } = play(
      { host: { ...HOST, state: 'unhealthy', troubles, work, bridge: { pausedByGateway: true } } },
      [],
    );
    expect(lines.slice(1, 4)).toEqual([
      '! paused: mine[2J',
      expect.stringContaining("paused by the gateway's operator"),
      '! task stt is given up; reelhost restart stt',
    ]);
    expect(lines.at(-1)).toContain('u resume');
  });
});
