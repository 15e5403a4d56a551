import { SUPERVISOR_RUNTIME_ID } from '@reelhost/protocol/internal';
import { expect, it, onTestFinished, vi } from 'vitest';
import { HostProperties } from '../../../tests/host-properties.js';

const TASKS = ['one', 'two'].map((name) => `[[task]]\nname = "${name}"\ncommand = ["x"]\n`).join('');
const CONFIG = `idle_stop_sec = 1\n[[executor]]\nname = "ffmpeg"\n${TASKS}`;
const RESIDENT = `[resources]\ngpu = ["0"]
[[executor]]\nname = "model"\ncommand = ["x"]\nuses = ["gpu"]\nresident = true\n`;

/** Holds back the first update that shows `executor` as stopping, or the replies that follow it. Returns their release. */
function holdBack(broker, executor, late) {
  const connect = broker.client.bind(broker);
  let release: () => void;
  const released = new Promise((resolve) => (release = resolve));
  let isIdle = false;
  vi.spyOn(broker, 'client').mockImplementation(async (options) => {
    const client = await connect(options);
    if (options.runtimeId !== SUPERVISOR_RUNTIME_ID) return client;
    return {
      ...client,
      async *watchRegistry() {
        for await (const runtimes of client.watchRegistry()) {
          isIdle ||= runtimes.some(({ name, standby }) => name === executor && standby === 'stopping');
          if (isIdle && late === 'update') await released;
          yield runtimes;
        }
      },
      async inspect(what) {
        const reply = await client.inspect(what);
        if (isIdle) await released;
        return reply;
      },
    };
  });
  return release;
}

it.each([
  ['update', 'executor ffmpeg', 'ffmpeg', 'reelbolt.video.compile.v1'],
  ['reply', 'executor ffmpeg', 'ffmpeg', 'reelbolt.video.compile.v1'],
  ['update', 'task one', 'task:one', 'one'],
  ['reply', 'task one', 'task:one', 'one'],
])('a late %s about the idle %s does not stop its successor', async (late, name, executor, task) => {
  const checks = new HostProperties((limit) => Math.floor(limit / 4));
  const { host } = checks;
  onTestFinished(() => {
    checks.stops('none');
    return host.end();
  });
  const programOf = () => [...host.programs].find(({ plan }) => plan.name === name);
  const release = holdBack(host.broker, executor, late);
  const text = late === 'reply' ? CONFIG + RESIDENT : CONFIG;
  checks.plan = host.planOf(text);
  host.start(text, false);
  await host.pass(500);
  // This keeps the process of the tasks alive, so a task's successor has the same pid.
  host.broker.ask('enqueue', { task: 'two', args: { ms: 60_000 } });
  await host.pass(2_000);
  const idle = programOf();

  checks.restarts(name, 'all');
  void host.request({ type: 'restart', name, patience: 'all' });
  await host.pass(700);
  const { job_id: id } = host.broker.ask('enqueue', { task, args: { ms: 5_000 } });
  await host.pass(500);
  const successor = programOf();
  expect(successor).not.toBe(idle);
  expect(successor.runs.size).toBe(1);
  release();
  await host.pass(1_000);
  expect(successor.isTerminated, checks.trace.join('\n')).toBe(false);

  await host.pass(10_000);
  expect(host.broker.ask('inspect', { what: 'job', id }).data.state).toBe('completed');
  expect(host.status.parts.find((part) => part.name === name).phase).toBe('standby');
  expect(checks.violations).toEqual([]);
});
