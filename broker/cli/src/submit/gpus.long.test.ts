/** A host finds its cards, and each kind of work sees only its own. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { requires } from '@reelhost/fixtures/harness';
import { describe, expect } from 'vitest';
import { FakeGpus, MISMATCH } from '../../tests/fake-gpus.js';
import { eventually, test } from '../../tests/owner.js';

const SDK = fileURLToPath(new URL('../../../../sdk/python/src', import.meta.url));
const SHOW = `echo "\${CUDA_VISIBLE_DEVICES--} \${CUDA_DEVICE_ORDER--} \${CARD--}"`;
/** Notes its pid and its cards in the file `$1`, and runs until the file `end` exists. */
const HOLD = 'echo $$ $CUDA_VISIBLE_DEVICES > "$1.part"; mv "$1.part" "$1"; until [ -e end ]; do sleep 0.1; done';

const shown = (owner, ...flags) => owner.ok('submit', '--follow', ...flags, '--', 'sh', 'show.sh');
const task = (name, keys) => `[[task]]\nname = "${name}"\n${keys}\n`;
const SHOWING = 'command = ["sh", "show.sh"]';

function prepare(owner, count = 2) {
  owner.write('show.sh', SHOW);
  owner.write('hold.sh', HOLD);
  return new FakeGpus(owner, count);
}

const hold = (owner, name, uses) => owner.ok('submit', '--uses', uses, '--', 'sh', 'hold.sh', name);

async function holder(owner, name) {
  const [pid, cards] = (await eventually(() => readFileSync(join(owner.dir, name), 'utf8'))).trim().split(' ');
  return { pid: Number(pid), cards };
}

const says = (owner, args, text) => eventually(async () => expect((await owner.run(...args)).out).toMatch(text));

describe.concurrent('a host without a configuration', () => {
  test('gives each job its own cards, and leaves all other jobs alone', async ({ owner }) => {
    prepare(owner);
    const refused = await owner.run('submit', '--uses', 'gpu_gib=25', '--wait', '--', 'true');
    expect(refused.code).not.toBe(0);
    expect(refused.err).toContain("this host's cards have 24 GiB, 24 GiB");
    expect(await shown(owner, '--uses', 'gpu=2')).toBe('0,1 PCI_BUS_ID -');
    expect(await shown(owner)).toBe('- - -');
    await hold(owner, 'a', 'gpu');
    expect((await holder(owner, 'a')).cards).toBe('0');
    expect(await shown(owner, '--uses', 'gpu_gib=20')).toBe('1 PCI_BUS_ID -');
    expect(await shown(owner, '--uses', 'gpu_gib=20', '--env', 'CARD={uses.gpu}')).toBe('- PCI_BUS_ID 1');
    expect(await shown(owner, '--uses', 'gpu', '--env', 'CUDA_VISIBLE_DEVICES=0,1')).toBe('0,1 PCI_BUS_ID -');
  });

  test('uses only the cards of its CUDA_VISIBLE_DEVICES, and warns a shell that has others', async ({ owner }) => {
    prepare(owner, 3);
    const submit = (...flags) => owner.run('submit', '--follow', ...flags, '--', 'sh', 'show.sh');
    owner.env.CUDA_VISIBLE_DEVICES = FakeGpus.uuid(2);
    const same = await submit('--uses', 'gpu');
    expect([same.out, same.err.includes('warning')]).toEqual(['2 PCI_BUS_ID -\n', false]);
    owner.env.CUDA_VISIBLE_DEVICES = '0';
    const other = await submit('--uses', 'gpu');
    expect(other.out).toBe('2 PCI_BUS_ID -\n');
    expect(other.err).toMatch(/warning: .*CUDA_VISIBLE_DEVICES/);
    const plain = await submit();
    expect([plain.out, plain.err.includes('warning')]).toEqual(['0 - -\n', false]);
    const step = 'unset CUDA_VISIBLE_DEVICES; reelhost submit --step a --uses gpu -- sh show.sh';
    expect(await owner.run('submit', '--follow', '--', 'sh', '-c', step)).toMatchObject({
      out: '2 PCI_BUS_ID -\n',
      err: expect.not.stringContaining('warning'),
    });
    expect((await submit('--uses', 'gpu=2')).err).toContain('this host has 1');
  });

  test.for([
    [undefined, 'there is no nvidia-smi'],
    [0, 'nvidia-smi lists none'],
  ])('with %s cards refuses, and says what it has looked for', async ([count, why], { owner }) => {
    if (count === undefined) owner.env.PATH = join(owner.dir, 'bin');
    else prepare(owner, count);
    const { code, err } = await owner.run('submit', '--uses', 'gpu', '--wait', '--', '/bin/true');
    expect(code).not.toBe(0);
    expect(err).toMatch(new RegExp(`there is no resource gpu.*${why}`));
    expect((await owner.run('doctor')).out.replace(/\s+/g, ' ')).toContain(why);
  });

  test('waits for a card that a notebook has filled, shows it, and samples what a job uses', async ({ owner }) => {
    const gpus = prepare(owner, 1);
    const notebook = owner.spawn('sleep', '600').child.pid;
    gpus.allocate(0, notebook, 14, '/opt/conda/bin/python');
    const whole = await hold(owner, 'whole', 'gpu');
    await says(
      owner,
      ['jobs', whole],
      new RegExp(`GPU 0, where python \\(pid ${notebook}\\) uses 14.0 of 24 GiB.*gpu_gib`),
    );
    const part = await hold(owner, 'part', 'gpu_gib=4');
    // It takes more than it has declared, which is still not another program's memory.
    gpus.allocate(0, (await holder(owner, 'part')).pid, 6);
    await says(owner, ['jobs', part], /6(\.0)? GiB of GPU memory/);
    expect(await shown(owner, '--uses', 'gpu_gib=6')).toBe('0 PCI_BUS_ID -');
    const status = await owner.ok('status');
    expect(status).toMatch(/gpu 0 +NVIDIA GeForce RTX 4090, 20.0 of 24 GiB used/);
    expect(status).toContain(`held by  ${part.slice(0, 8)}  command, 4 GiB`);
    expect(status).toContain(`others   14.0 GiB: python (pid ${notebook})`);
    expect(await owner.ok('metrics', 'write', '-')).toContain(
      `reelhost_gpu_held_bytes{gpu="0",name="NVIDIA GeForce RTX 4090"} ${4 * 2 ** 30}`,
    );
    expect(existsSync(join(owner.dir, 'whole'))).toBe(false);
    gpus.free(notebook);
    owner.write('end');
    await owner.ok('wait', whole, part);
    expect((await owner.run('doctor')).out).toContain('0: NVIDIA GeForce RTX 4090, 24 GiB');
    expect(gpus.calls).not.toContain('overlap');
  });

  test("lends a script's cards to its steps", async ({ owner }) => {
    prepare(owner, 3);
    owner.configure(task('show', SHOWING));
    owner.write(
      'script.sh',
      `step() { reelhost submit --step "$@"; }
      step whole --uses gpu -- sh show.sh
      step part --uses gpu_gib=3 -- sh show.sh
      step plain -- sh show.sh
      step named --uses gpu --env 'CARD={uses.gpu}' -- sh show.sh
      step task show | tr -d '\\\\' | grep -o '[0-9,]* PCI_BUS_ID -'`,
    );
    await hold(owner, 'a', 'gpu');
    await holder(owner, 'a');
    const { out, err } = await owner.run('submit', '--follow', '--uses', 'gpu=2', '--', 'sh', '-e', 'script.sh');
    const lines = ['1 PCI_BUS_ID -', '1 PCI_BUS_ID -', '1,2 PCI_BUS_ID -', '- PCI_BUS_ID 1', '1,2 PCI_BUS_ID -'];
    expect(out.trim().split('\n')).toEqual(lines);
    expect(err).not.toContain('warning');
  });

  test.runIf(requires('linux'))("starts an encode with its card's variables", async ({ owner }) => {
    prepare(owner);
    await hold(owner, 'a', 'gpu');
    await holder(owner, 'a');
    const words = '-re -f lavfi -i testsrc=size=32x32:duration=120 -metadata title=rh-gpu-encode -f null -'.split(' ');
    const run = owner.start('run', '--uses', 'gpu', '--', 'ffmpeg', ...words);
    await eventually(async () => {
      const { out } = await owner.spawn(
        'sh',
        '-c',
        'for p in $(pgrep -f "[f]fmpeg.*rh-gpu-encode"); do tr "\\0" " " < /proc/$p/environ; done',
      ).ended;
      expect(out).toContain('CUDA_DEVICE_ORDER=PCI_BUS_ID CUDA_VISIBLE_DEVICES=1 ');
    }).finally(() => run.child.kill('SIGINT'));
    await run.ended;
  });
});

describe.concurrent('a configured host', () => {
  test('runs a task on all its found cards at once, unless the task sets concurrency', async ({ owner }) => {
    prepare(owner, 3);
    const keys = 'command = ["sh", "hold.sh", "{name}"]\nuses = ["gpu"]';
    await owner.up(task('free', keys) + task('single', `${keys}\nconcurrency = 1`));
    await owner.ok('submit', 'single', 'name=a');
    const second = await owner.ok('submit', 'single', 'name=b');
    await holder(owner, 'a');
    for (const name of ['c', 'd']) await owner.ok('submit', 'free', `name=${name}`);
    expect([(await holder(owner, 'c')).cards, (await holder(owner, 'd')).cards]).toEqual(['1', '2']);
    expect((await owner.inspect(second)).state).toBe('available');
  });

  test.for([
    ['["0", "1"]', '', '0 PCI_BUS_ID -'],
    ['["0", "1"]', 'env = { CUDA_VISIBLE_DEVICES = "0,1" }', '0,1 - -'],
    ['["0", "1"]', 'env = { CARD = "{uses.gpu}" }', '- - 0'],
    ['["0", "0"]', '', '- - -'],
    ['["0", "7"]', '', '- - -'],
    ['2', '', '- - -'],
  ])('with gpu = %s, a task with %j sees: %s', async ([units, keys, wanted], { owner }) => {
    const gpus = prepare(owner);
    gpus.allocate(0, process.pid, 23);
    await owner.up(`[resources]\ngpu = ${units}\n${task('show', `${SHOWING}\nuses = ["gpu"]\n${keys}`)}`);
    expect(await owner.ok('submit', 'show', '--follow')).toBe(wanted);
  });

  test("leaves a shell's cards to a job on a declared gpu that is only counted, without a warning", async ({
    owner,
  }) => {
    prepare(owner);
    await owner.up('[resources]\ngpu = ["0", "7"]\n');
    owner.env.CUDA_VISIBLE_DEVICES = '1';
    const { out, err } = await owner.run('submit', '--follow', '--uses', 'gpu', '--', 'sh', 'show.sh');
    expect([out, err.includes('warning')]).toEqual(['1 - -\n', false]);
  });

  test.runIf(requires('python'))(
    'shows a resident executor its card, and any other only the order',
    async ({ owner }) => {
      prepare(owner);
      owner.write(
        'model.py',
        `import os, sys, reelhost
executor = reelhost.Executor()
@executor.task(sys.argv[1])
def show(args, job):
    return [os.environ.get("CUDA_VISIBLE_DEVICES"), os.environ.get("CUDA_DEVICE_ORDER"), job.units.get("gpu")]
executor.run()
`,
      );
      const executor = (name, keys) =>
        `[[executor]]\nname = "${name}"\ncommand = ${JSON.stringify(['python3', '-B', join(owner.dir, 'model.py'), name])}\nenv = { PYTHONPATH = "${SDK}" }\n${keys}\n`;
      const resident = 'uses = { gpu_gib = 16 }\nresident = true';
      await owner.up(
        executor('a', resident) + executor('b', resident) + executor('c', 'uses = { gpu_gib = 2 }') + executor('d', ''),
      );
      const results = [];
      for (const name of 'abcd') results.push(JSON.parse(await owner.ok('submit', name, '--wait')));
      expect(results).toEqual([
        ['0', 'PCI_BUS_ID', ['0']],
        ['1', 'PCI_BUS_ID', ['1']],
        [null, 'PCI_BUS_ID', ['0']],
        [null, null, null],
      ]);
    },
  );

  test('goes on with other work while nvidia-smi hangs or fails, and recovers by itself', async ({ owner }) => {
    const gpus = prepare(owner);
    gpus.set('hang', true);
    await owner.up(task('show', `${SHOWING}\nuses = { gpu_gib = 8 }`));
    expect(await shown(owner)).toBe('- - -');
    gpus.set('fault', true);
    gpus.set('hang', false);
    await says(owner, ['status'], MISMATCH);
    await eventually(() => owner.ok('health'));
    const before = gpus.calls.length;
    await owner.ok('health');
    await owner.ok('metrics', 'write', '-');
    expect(gpus.calls).toHaveLength(before);
    const id = await owner.ok('submit', 'show');
    await says(owner, ['jobs', id], MISMATCH);
    expect(await owner.run('health')).toMatchObject({ code: 4, out: expect.stringContaining(MISMATCH) });
    gpus.set('fault', false);
    expect(await owner.ok('follow', id)).toBe('0 PCI_BUS_ID -');
    await eventually(() => owner.ok('health'));
  });

  test('warns of a sandboxed task that holds a GPU which it cannot see', async ({ owner }) => {
    prepare(owner);
    const sandboxed = (keys) => task('blind', `command = ["true"]\nsandbox = true\n${keys}`);
    owner.configure(sandboxed('uses = ["gpu"]'));
    expect(await owner.run('up', '--check')).toMatchObject({
      code: 0,
      err: expect.stringMatching(/blind.*cannot see/),
    });
    expect((await owner.run('doctor')).out.replace(/\s+/g, ' ')).toMatch(/blind.*cannot see/);
    owner.configure(sandboxed(''));
    expect((await owner.run('up', '--check')).err).not.toContain('cannot see');
  });
});
