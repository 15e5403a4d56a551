/** Scripts that forget `wait`, or go past a failed step, on a real host. */
import { existsSync, readdirSync, readFileSync, rmSync, utimesSync } from 'node:fs';
import { join } from 'node:path';
import { repositoryRoot, requires, until } from '@reelhost/fixtures/harness';
import { afterAll, expect, it } from 'vitest';
import { User } from '../../tests/user.js';

const CONFIG = `
[[task]]
name = "script"
command = ["sh", "-e", "{file}"]
outputs = []
idempotent = true
concurrency = 4
[[task]]
name = "parts"
command = ["sh", "-e", "../parts.sh", "{file}", "{out}"]
outputs = []
`;
const user = new User(CONFIG);
user.write('bin/step', '#!/bin/sh\nexec reelhost submit --no-outputs --step "$@"\n', 0o700);
afterAll(() => user.leave(), 90_000);

const path = (name) => join(user.dir, name);
const read = (name) => readFileSync(path(name), 'utf8');
const gate = (name) => `until test -e ${name}; do sleep 0.1; done`;
function queue(name, text) {
  user.write(`${name}.sh`, text);
  return user.ok('submit', 'script', `${name}.sh`);
}
const end = async (id) => JSON.parse((await user.run('wait', id, '--json')).out);
/** It exits once its step's command has copied a line. Before that, a signal may end the command without a cancel. */
const forgetful = (name) =>
  `step copy -- sh -c 'echo up; exec sleep 600' > ${name} &\nuntil test -s ${name}; do sleep 0.1; done`;
/** Its stop reaches the broker after its exit, and it leaves another process behind. */
const stoppingLate = (name) => `${forgetful(name)}; step=$!; (sleep 0.2; kill $step; exec sleep 600) &`;

it('fails a script that exits before its step, but not one that has stopped the step', async () => {
  const ids = [
    await queue('forgot', forgetful('a')),
    await queue(
      'subshell',
      `echo x | while read f; do step "$f" -- sh -c 'touch b; exec sleep 600' & done; wait; ${gate('b')}`,
    ),
    await queue('killed', `${forgetful('c')}; kill $!; wait $! || :; sleep 600 &`),
    await queue('late', stoppingLate('d')),
  ];
  const ends = await Promise.all(ids.map(end));
  expect(ends.map(({ state, error }) => error?.type ?? state)).toEqual([
    'step_unfinished',
    'step_unfinished',
    'done',
    'done',
  ]);
}, 240_000);

it('starts a stopped server again, but not the stopped step of a parallel branch with a fallback', async () => {
  const id = await queue(
    'served',
    `step server -- sh -c 'echo >> starts; touch ready; exec sleep 600' & server=$!
     (step slow -- sh -c 'echo half > made; exec sleep 600' & echo $! > slow
      wait $! || step fallback -- sh -c 'echo whole > made') & branch=$!
     ${gate('ready')}; ${gate('made')}; rm ready
     step use -- true
     kill $server; wait $server || true
     step pack -- true
     test -e packed || kill $(cat slow)
     wait $branch
     test -e packed || { touch packed; sleep 600; }`,
  );
  await until(() => existsSync(path('packed')), { timeoutMs: 120_000 });
  await user.ok('cancel', id);
  await user.ok('retry', id);
  expect([(await end(id)).state, read('starts'), read('made')]).toEqual(['done', '\n\n', 'whole\n']);
}, 240_000);

const HANDLERS = {
  typescript: [
    process.execPath,
    '--input-type=module',
    '-e',
    `import { createExecutor } from '${repositoryRoot()}/sdk/typescript/dist/index.js';
     await createExecutor({ tasks: { typescript: async (_, job) => void (await job.run(['sh', 'typescript.sh'])) } }).run();`,
  ],
  python: [
    'python3',
    '-Bc',
    `import sys; sys.path.insert(0, "${repositoryRoot()}/sdk/python/src"); import reelhost
executor = reelhost.Executor()
executor.task("python")(lambda args, job: job.run(["sh", "python.sh"]).exit_code)
executor.run()`,
  ],
};

it.runIf(requires('python'))(
  "fails a script of an SDK's handler that exits before its step, but not one that has stopped the step",
  async () => {
    const running = Object.entries(HANDLERS).map(async ([task, [program, ...args]]) => {
      const validate = async (script) => {
        user.write(`${task}.sh`, script);
        const { state, error } = await end(await user.ok('submit', task));
        return error?.type ?? state;
      };
      const executor = user.spawn(program, ...args);
      try {
        return [await validate(forgetful(`${task}.begun`)), await validate(stoppingLate(`${task}.stopped`))];
      } finally {
        executor.child.kill();
      }
    });
    expect(await Promise.all(running)).toEqual([
      ['step_unfinished', 'done'],
      ['step_unfinished', 'done'],
    ]);
  },
  240_000,
);

it('replays a failure with its output and exit code after an interruption', async () => {
  const id = await queue(
    'fallback',
    `step gpu -- sh -c ': > video; echo >> tries; seq 9999; exit 3' > said || { echo $? >> codes; step cpu -- sh -c 'echo whole > video'; }
step slow -- sh -c 'echo part; echo >> tries; exec sleep 600' > heard & slow=$!
until test -s heard; do sleep 0.1; done; kill $slow || :; wait $slow || :
step next -- true
step upload -- sh -c 'touch begun; ${gate('go')}; cat video heard > uploaded'`,
  );
  await until(() => existsSync(path('begun')), { timeoutMs: 90_000 });
  rmSync(path('heard'));
  await user.ok('restart', 'task script', '--now');
  user.write('go');
  await user.ok('wait', id);
  expect(['uploaded', 'codes', 'tries'].map(read)).toEqual(['whole\npart\n', '3\n3\n', '\n\n']);
  expect(read('said').split('\n')).toHaveLength(10_000);
  expect(await user.ok('jobs', id)).not.toContain('warning');
}, 240_000);

it('finishes a loop at a retry, names the skipped steps, and warns of those after the repeated one', async () => {
  user.write('item-1');
  const id = await queue(
    'loop',
    `rc=0; for i in 1 2; do step "copy $i" -- cp item-$i copy-$i || rc=1; done
step gather -- sh -c 'ls copy-* >> gathered' 2> gather.log; exit $rc`,
  );
  expect((await end(id)).state).toBe('failed');
  user.write('item-2');
  const { code, err } = await user.run('retry', id, '--wait');
  expect([code, existsSync(path('copy-2')), read('gathered')]).toEqual([0, true, 'copy-1\n']);
  const rerun = `run all steps afresh: reelhost rerun ${id.slice(0, 8)}\n`;
  expect(err).toContain(`skips 2 finished steps without checking any files: "copy 1", "gather"; to ${rerun}`);
  const warning = `warning: step "gather" is replayed, but step "copy 2" before it has run again; if "gather" uses its results, ${rerun}`;
  for (const text of [read('gather.log'), err, await user.ok('jobs', id)])
    expect(text.match(/warning: .*\n/g)).toEqual([warning]);
}, 240_000);

it('lets watch --retry name the skipped steps, with a command that makes all parts again', async () => {
  user.write('parts.sh', 'step one -- cp "$1" "$2.1"\ntest -e ../fixed\nstep two -- cp "$1" "$2.2"');
  user.write('in/a.txt', 'a');
  utimesSync(path('in/a.txt'), 1, 1);
  const watch = (...flags) => user.run('watch', 'in', '--task', 'parts', '--out', 'work', '--once', ...flags);
  await watch();
  rmSync(path('work'), { recursive: true });
  user.write('fixed');
  const events = (await watch('--retry')).out
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  const { note } = events.find(({ event }) => event === 'begins');
  expect(note).toContain('skips 1 finished step without checking any files: "one"');
  await user.ok(.../reelhost (rerun \w+)$/.exec(note)[1].split(' '), '--wait');
  expect(readdirSync(path('work'))).toEqual(['a.1', 'a.2']);
}, 240_000);

it('warns a waiting user if a job is done although one of its steps was cut short', async () => {
  user.write('left/a.txt', 'a');
  utimesSync(path('left/a.txt'), 1, 1);
  // As make does, it takes half of a file for the whole. The fallback's failure is no news at a replay.
  user.write(
    'parts.sh',
    `exec 2>/dev/null
step encode -- sh -c 'step gpu -- false || step cpu -- true'
test -e half || step half -- sh -c 'touch half; exit 1'
step check -- false || :`,
  );
  const watch = (...flags) => user.run('watch', 'left', '--task', 'parts', '--out', 'halves', '--once', ...flags);
  const [, id] = /"job":"(\w+)"/.exec((await watch()).out);
  const short = id.slice(0, 8);
  const warning = `warning: ${short} is done without 1 step that an earlier attempt left unfinished: "half"; remove any incomplete files, then: reelhost rerun ${short}`;
  expect((await watch('--retry')).out).toContain(JSON.stringify(warning));
  expect(await user.run('wait', id)).toMatchObject({ code: 0, err: `${warning}\n` });
  expect((await user.run('wait', '--task', 'parts', '--since', '1h')).err).toContain(warning);

  const script = 'exec 2>/dev/null; test -e cut || step cut -- sh -c "touch cut; exit 1"';
  const { code, err } = await user.run('submit', '--retries', '1', '--wait', '--', 'sh', '-c', script);
  expect([code, err]).toEqual([0, expect.stringContaining('left unfinished: "cut"')]);
}, 240_000);

it('lets a script continue after a refused step, and warns a waiting user', async () => {
  const script = `step notify -- echo $$ 2>/dev/null || true; test -e notified || { touch notified; exit 1; }`;
  const { code, err } = await user.run('submit', '--retries', '1', '--wait', '--', 'sh', '-ec', script);
  expect([code, err]).toEqual([0, expect.stringMatching(/went on although step "notify" was refused.*reelhost rerun/)]);
}, 240_000);
