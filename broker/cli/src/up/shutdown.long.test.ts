/** A shutdown signals every process of a host. It interrupts the running jobs, whichever process it reaches first. */
import { execFileSync } from 'node:child_process';
import { readFileSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { isProcessAlive, readProcess } from '@reelhost/daemon/platform/processes';
import { descendantsOf, requires } from '@reelhost/fixtures/harness';
import { describe, expect } from 'vitest';
import { eventually, type Owner, test } from '../../tests/owner.js';
import { ORDERS, shutDown } from '../../tests/shutdown.js';

const AWAIT_GO = 'until [ -e go ]; do sleep 0.1; done';
const task = (name: string, script: string, keys = '') =>
  `[[task]]\nname = "${name}"\ncommand = ${JSON.stringify(['sh', '-c', script])}\nstop_sec = 600\n${keys}\n`;
const read = (owner: Owner, name: string) => readFileSync(join(owner.dir, name), 'utf8');
const programsOf = (pid: number, name: string) => descendantsOf(pid).filter((each) => readProcess(each)?.name === name);

describe.concurrent.runIf(requires('linux')).each(ORDERS)('a shutdown that signals %s', (order) => {
  test('interrupts a command that exits with 0, and repeats a task and the step of a script', async ({ owner }) => {
    owner.write(
      'script.sh',
      `set -e
reelhost submit --step one -- sh -c 'echo one >> runs'
reelhost submit --step two -- sh -c 'trap "exit 0" TERM; echo two >> runs; ${AWAIT_GO}; echo whole > two'
cat two`,
    );
    const up = await owner.up(
      task('saves', `trap 'exit 0' TERM; echo saves >> runs; ${AWAIT_GO}`) +
        task('again', `echo again >> runs; ${AWAIT_GO}; echo whole`, 'idempotent = true') +
        task('script', 'sh script.sh', 'idempotent = true'),
    );
    const submit = (name: string, options = {}) => owner.enqueue(name, {}, { cwd: owner.dir, ...options });
    const [saves, again, script] = [await submit('saves'), await submit('again'), await submit('script')];
    const next = await submit('again', { after: [saves] });
    await eventually(() => expect(owner.runs().sort()).toEqual(['again', 'one', 'saves', 'two']));
    await shutDown(owner, up, order, () => owner.ended(saves));

    owner.write('go');
    await owner.up();
    expect((await owner.ended(saves)).error.message).toContain('was stopped while the job ran');
    expect((await owner.ended(next)).error.type).toBe('dependency_failed');
    for (const id of [again, script]) expect((await owner.ended(id)).result?.stdout).toBe('whole\n');
    expect(owner.runs().filter((name) => name === 'one')).toHaveLength(1);
  });

  test.runIf(requires('system-ffmpeg', 'bubblewrap'))('repeats encodes and a sandboxed task', async ({ owner }) => {
    owner.write('gate/.keep');
    const up = await owner.up(
      '[[executor]]\nname = "ffmpeg"\nstop_sec = 600\nargs = ["--concurrency", "2"]\n' +
        task('boxed', 'until [ -e "$GATE/go" ]; do sleep 0.1; done; echo whole', 'idempotent = true') +
        `env = { GATE = "${owner.dir}/gate" }\nsandbox = { read = ["${owner.dir}/gate"] }\n`,
    );
    const encode = (output: string) => `-- ffmpeg -y -re -i in.mkv -c copy ${output}`.split(' ');
    for (const source of ['d=600 in.mkv', 'd=2 short.mkv'])
      await owner.spawn('ffmpeg', ...`-f lavfi -i color=s=16x16:r=2:${source}`.split(' ')).ended;
    const boxed = await owner.enqueue('boxed', {}, { cwd: owner.dir });
    await eventually(() => expect(programsOf(Number(up.child.pid), 'sleep')).not.toEqual([]));
    const encodes = await Promise.all([
      owner.ok('run', '--detach', ...encode('checked.mkv')),
      owner.ok('run', '--detach', '--unchecked', ...encode('typed.mkv')),
    ]);
    // With its first progress ffmpeg is past its start, and answers SIGTERM with the exit code 255.
    await eventually(async () => {
      const { running } = (await owner.status()).broker.activity;
      expect(running.filter(({ ops }) => ops[0]?.progress?.percent > 0)).toHaveLength(2);
    });
    // The running encodes keep the long input, and their next runs get one that ends.
    renameSync(join(owner.dir, 'short.mkv'), join(owner.dir, 'in.mkv'));
    const { 'executor ffmpeg': executor } = await owner.pids();
    await shutDown(owner, up, order, () => eventually(() => expect(isProcessAlive(executor)).toBe(false)));

    owner.write('gate/go');
    await owner.up();
    expect((await owner.ended(boxed)).result?.stdout).toBe('whole\n');
    for (const id of encodes) expect((await owner.ended(id)).state).toBe('completed');
    const count = '-v error -count_packets -show_entries stream=nb_read_packets -of csv=p=0'.split(' ');
    for (const name of ['checked.mkv', 'typed.mkv'])
      expect(execFileSync('ffprobe', [...count, name], { cwd: owner.dir, encoding: 'utf8' })).toBe('4\n');
  });
});

describe.concurrent.runIf(requires('linux'))('without a shutdown', () => {
  const ENDS = task('ends', `echo $$ > pid; echo ends >> runs; ${AWAIT_GO}; echo whole`, 'idempotent = true');
  const FAILS = task('fails', `echo fails >> runs; ${AWAIT_GO}; exit 3`, 'idempotent = true');

  test.for(['SIGTERM', 'SIGKILL'] as const)(
    'jobs keep their outcomes when only up gets %s',
    async (signal, { owner }) => {
      const up = await owner.up(ENDS + FAILS);
      const [ends, fails] = [
        await owner.enqueue('ends', {}, { cwd: owner.dir }),
        await owner.enqueue('fails', {}, { cwd: owner.dir }),
      ];
      await eventually(() => expect(owner.runs()).toHaveLength(2));
      const { broker, 'task ends': executor } = await owner.pids();
      await owner.ask(async (client) => {
        // A stopping executor withdraws its tasks.
        for await (const runtimes of client.watchRegistry()) {
          if (!up.child.killed) up.child.kill(signal);
          if (runtimes.every(({ tasks }) => !('ends' in tasks || 'fails' in tasks))) return;
        }
      });
      owner.write('go');
      await eventually(() => expect([broker, executor].filter((pid) => isProcessAlive(pid))).toEqual([]));

      await owner.up();
      expect((await owner.ended(ends)).result?.stdout).toBe('whole\n');
      expect((await owner.ended(fails)).error.message).toContain('exited with code 3');
      expect(owner.runs()).toHaveLength(2);
    },
  );

  test('a program that is killed alone fails its job', async ({ owner }) => {
    await owner.up(ENDS);
    const id = await owner.enqueue('ends', {}, { cwd: owner.dir });
    await eventually(() => expect(owner.runs()).toHaveLength(1));
    process.kill(Number(read(owner, 'pid')), 'SIGTERM');
    expect((await owner.ended(id)).error.message).toContain('was killed by SIGTERM');
  });
});
