/** A `[[watch]]` with a fault, at a reload and at a start. */
import { existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { eventually, type Owner, test } from '../../tests/owner.js';

const FAULT = 'args must name the file with {in} or {name}; {input} is no placeholder here';

function tables({ dir }: Owner, placeholder: string): string {
  mkdirSync(join(dir, 'in'), { recursive: true });
  const args = `args = { file = "${placeholder}", out = "{out}" }`;
  const watch = `[[watch]]\nfolder = "${dir}/in"\nout = "${dir}/out"\ntask = "copy"\nsettle_sec = 1\n${args}\n`;
  return `[[task]]\nname = "copy"\ncommand = ["cp", "{file}", "{out}"]\n${watch}`;
}

test('fails the check, and a reload leaves the running watch alone', async ({ owner }) => {
  const up = await owner.up(tables(owner, '{in}'));
  await up.says('watching');
  const before = await owner.pids();
  owner.configure(tables(owner, '{input}'));
  for (const words of [['up', '--check'], ['reload']])
    expect(await owner.run(...words)).toMatchObject({ code: 78, err: expect.stringContaining(`watch in: ${FAULT}`) });
  expect((await owner.run('doctor', '--json')).out).toContain(FAULT);
  owner.write('in/a.txt', 'a');
  await eventually(() => expect(existsSync(join(owner.dir, 'out/a'))).toBe(true));
  expect(await owner.pids()).toEqual(before);
});

test('does not keep the other components from starting', async ({ owner }) => {
  const up = await owner.up(tables(owner, '{input}'));
  await up.says('up.part_given_up');
  expect((await owner.run('status')).out.replace(/\s+/g, ' ')).toContain(FAULT);
  owner.write('a.txt', 'a');
  const id = await owner.enqueue('copy', { file: join(owner.dir, 'a.txt'), out: join(owner.dir, 'b.txt') });
  expect((await owner.ended(id)).state).toBe('completed');
});
