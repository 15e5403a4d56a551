/** `cancel` waits while a program saves, and says "stopped" only once that program has ended. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isProcessAlive } from '@reelhost/daemon/platform/processes';
import { requires } from '@reelhost/fixtures/harness';
import { describe, expect } from 'vitest';
import { eventually, type Owner, test } from '../../tests/owner.js';

const NOTICE = 'to save and exit';
const saver = (save: string) =>
  `trap '${save}; echo saved >> runs; exit' TERM; echo $$ > pid; echo began >> runs; while :; do sleep 0.2; done`;
const UNTIL_GO = saver('until [ -e go ]; do sleep 0.2; done');
const task = (script: string) =>
  `[[task]]\nname = "train"\ncommand = ${JSON.stringify(['sh', '-c', script])}\noutputs = []\nconcurrency = 2\n`;

async function begin(owner: Owner) {
  const before = owner.runs().length;
  const id = await owner.enqueue('train', {}, { cwd: owner.dir });
  await eventually(() => expect(owner.runs().length).toBeGreaterThan(before));
  return id;
}

describe.runIf(requires('linux')).concurrent('cancel', () => {
  test('waits for a long save', async ({ owner }) => {
    await owner.up(task(saver('sleep 13')));
    const id = await begin(owner);
    expect(JSON.parse(await owner.ok('cancel', id, '--json')).stopped).toBe(true);
    expect(owner.runs()).toEqual(['began', 'saved']);
  });

  test('by Ctrl-C makes submit --wait wait for a long save', async ({ owner }) => {
    await owner.up(task(saver('sleep 13')));
    const submit = owner.start('submit', '--wait', 'train');
    await eventually(() => expect(owner.runs()).toEqual(['began']));
    submit.child.kill('SIGINT');
    const err = new RegExp(`${NOTICE}; to cut that short: reelhost restart train --now\\n[^\\n]*is cancelled\\n$`);
    expect(await submit.ended).toMatchObject({ code: 130, err: expect.stringMatching(err) });
    expect(owner.runs()).toEqual(['began', 'saved']);
  });

  test('by Ctrl-C does not speak of a save if the job has not started', async ({ owner }) => {
    await owner.up(task(UNTIL_GO));
    const submit = owner.start('submit', '--wait', '--delay', '1h', 'train');
    await eventually(async () => expect(await owner.ok('jobs')).toContain('1 waiting'));
    submit.child.kill('SIGINT');
    const { code, err } = await submit.ended;
    expect([code, err.includes(NOTICE), err.endsWith('is cancelled\n')]).toEqual([130, false, true]);
  });

  test('waits again while the program saves, and is refused afterwards', async ({ owner }) => {
    await owner.up(task(UNTIL_GO));
    const id = await begin(owner);
    await owner.ask((client) => client.cancel(id));
    const again = owner.start('cancel', id);
    await again.says(NOTICE);
    owner.write('go');
    expect(await again.ended).toMatchObject({ code: 0, out: expect.stringMatching(/is cancelled\n$/) });
    expect(owner.runs()).toEqual(['began', 'saved']);
    const late = await owner.start('cancel', id).ended;
    expect(late).toMatchObject({ code: 2, err: expect.stringContaining('it has already ended (cancelled)') });
  });

  test('names a restart that cuts the save short', async ({ owner }) => {
    await owner.up(task(UNTIL_GO));
    const cancel = owner.start('cancel', await begin(owner));
    await cancel.says(`${NOTICE}; to cut that short: reelhost restart train --now\n`);
    await owner.ok('restart', 'train', '--now');
    expect((await cancel.ended).out).toMatch(/is cancelled\n$/);
    expect(owner.runs()).toEqual(['began']);
  });

  test.for(['runs', 'saves'])('names no restart while another job of the task %s', async (state, { owner }) => {
    await owner.up(task(UNTIL_GO));
    const [id, other] = [await begin(owner), await begin(owner)];
    if (state === 'saves') await owner.ask((client) => client.cancel(other));
    const cancel = owner.start('cancel', id);
    await cancel.says(NOTICE);
    owner.write('go');
    expect((await cancel.ended).err).not.toContain('restart');
  });

  test.for([
    ['stays frozen', false],
    ['continues', true],
  ])('after a SIGKILL of up, tells the truth if the executor %s', async ([, stopped], { owner }) => {
    const up = await owner.up(task(saver(':')));
    const id = await begin(owner);
    const program = Number(readFileSync(join(owner.dir, 'pid'), 'utf8'));
    const executor = (await owner.pids())['task train'];
    process.kill(executor, 'SIGSTOP');
    try {
      up.child.kill('SIGKILL');
      await up.ended;
      const cancel = owner.start('cancel', id, '--json');
      await cancel.says(NOTICE);
      if (stopped) process.kill(executor, 'SIGCONT');
      expect(JSON.parse((await cancel.ended).out).stopped).toBe(stopped);
      expect(isProcessAlive(program)).toBe(!stopped);
    } finally {
      if (isProcessAlive(executor)) process.kill(executor, 'SIGKILL');
    }
  });
});
