/** With `stop_signal`, a task's program can save its work when its `stop_sec` begins. */
import { requires } from '@reelhost/fixtures/harness';
import { describe, expect } from 'vitest';
import { eventually, type Owner, test } from '../../tests/owner.js';

/** Records each signal, and then runs its second argument. Its `save` needs a child that any of the signals would end. */
const TRAINER = `name=$1
note() { echo "$name $1" >> runs; }
[ -e go ] && exec echo whole
(until [ -e go ] || [ -e "$name.asked" ]; do sleep 0.2; done) & loader=$!
save() { : > "$name.asked"; wait $loader && note saved; }
for signal in TERM INT HUP USR1 USR2; do trap "note $signal; $2" $signal; done
note began
until [ -e go ]; do sleep 0.2; done
echo whole`;

function task(name: string, { signal = 'USR1', onSignal = 'save; exit 0', stopSec = 600, idempotent = true } = {}) {
  const command = JSON.stringify(['sh', 'trainer.sh', name, onSignal]);
  const key = signal && `stop_signal = "SIG${signal}"`;
  return `[[task]]\nname = "${name}"\ncommand = ${command}\noutputs = []\nstop_sec = ${stopSec}\nidempotent = ${idempotent}\n${key}\n`;
}

const eventsOf = (owner: Owner, name: string) =>
  owner.runs().flatMap((line) => (line.startsWith(`${name} `) ? line.slice(name.length + 1) : []));

async function begin(owner: Owner, name: string, options = {}) {
  const before = owner.runs().length;
  const id = await owner.enqueue(name, {}, { cwd: owner.dir, ...options });
  await eventually(() => expect(owner.runs().length).toBeGreaterThan(before));
  return id;
}

function start(owner: Owner, ...tasks: string[]) {
  owner.write('trainer.sh', TRAINER);
  return owner.up(tasks.join(''));
}

async function expectWhole(owner: Owner, ids: string[]) {
  for (const id of ids) expect((await owner.ended(id)).result?.stdout).toMatch(/whole\n$/);
}

describe.concurrent.runIf(requires('linux'))('stop_signal', () => {
  test('goes to the program alone at a stop, unless the stop waits for it, and any end interrupts', async ({
    owner,
  }) => {
    const ends = { TERM: 'exit 0', INT: 'exit 130', HUP: 'exit 1', USR1: 'kill -9 $$', USR2: 'exit 0' };
    const up = await start(
      owner,
      ...Object.entries(ends).map(([signal, end]) => task(signal, { signal, onSignal: `save; ${end}` })),
      task('slow', { onSignal: ':', stopSec: 3 }),
      task('keyless', { signal: '', stopSec: 500 }),
      task('awaited', { idempotent: false }),
    );
    const ids = [];
    for (const name of [...Object.keys(ends), 'slow', 'keyless', 'awaited']) ids.push(await begin(owner, name));
    expect((await owner.ok('stop')).trimEnd().split('\n')).toEqual([
      'reelhost is stopping; it finishes 1 job first',
      '1 job may run for up to 500 s more (stop_sec), and will otherwise start over at the next start',
      '6 jobs may save for up to 600 s (stop_sec), and will run again at the next start',
    ]);
    for (const signal of Object.keys(ends))
      await eventually(() => expect(eventsOf(owner, signal)).toEqual(['began', signal, 'saved']));
    await eventually(() => expect(eventsOf(owner, 'slow')).toEqual(['began', 'USR1', 'TERM']));
    owner.write('go');
    await up.ended;
    for (const name of ['keyless', 'awaited']) expect(eventsOf(owner, name)).toEqual(['began']);

    await owner.up();
    await expectWhole(owner, ids);
  });

  test('continues a suspended job at a restart, but no cancel, reload or drain sends it', async ({ owner }) => {
    const others = task('restarted') + task('drained') + task('cancelled', { onSignal: 'exit 0' });
    const up = await start(owner, others, task('reloaded'));
    for (const name of ['restarted', 'drained', 'reloaded']) await begin(owner, name);
    const cancelled = await begin(owner, 'cancelled');
    await owner.ask((client) => client.cancel(cancelled));
    await eventually(() => expect(eventsOf(owner, 'cancelled')).toEqual(['began', 'TERM']));
    await owner.ok('pause', '--now', '--wait');
    await owner.ok('restart', 'task restarted');
    await eventually(() => expect(eventsOf(owner, 'restarted')).toEqual(['began', 'USR1', 'saved']));

    owner.configure(others + task('reloaded', { signal: 'USR2' }));
    expect(await owner.ok('reload')).toContain('task reloaded');
    await owner.ok('stop', '--drain');
    await eventually(async () => {
      const { running } = (await owner.status()).broker.activity;
      expect(running.filter(({ suspended }) => !suspended)).toHaveLength(2);
    });
    owner.write('go');
    await up.ended;
    for (const name of ['drained', 'reloaded']) expect(eventsOf(owner, name)).toEqual(['began']);
  });

  test('reaches a step by the key of its own task when up gets SIGTERM, and only a repeatable job runs again', async ({
    owner,
  }) => {
    const script = '["sh", "-ec", "reelhost submit --step train step; echo whole"]';
    const up = await start(
      owner,
      `[[task]]\nname = "script"\ncommand = ${script}\noutputs = []\nidempotent = true\nstop_sec = 4\n`,
      ...['step', 'retried', 'once'].map((name) => task(name, { idempotent: false })),
    );
    const ids = [await begin(owner, 'script'), await begin(owner, 'retried', { retries: 1 })];
    const once = await begin(owner, 'once');
    up.child.kill('SIGTERM');
    await up.ended;
    for (const name of ['step', 'retried', 'once']) expect(eventsOf(owner, name)).toEqual(['began', 'USR1', 'saved']);

    owner.write('go');
    await owner.up();
    await expectWhole(owner, ids);
    expect((await owner.ended(once)).error.type).toBe('executor_lost');
  });
});
