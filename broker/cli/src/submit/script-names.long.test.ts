/** A file's name in the script of a task's shell arrives as text, or its job fails. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { User } from '../../tests/user.js';

const task = (name: string, script: string) =>
  `[[task]]\nname = "${name}"\ncommand = ${JSON.stringify(['sh', '-c', script])}\noutputs = []\n`;
const user = new User(task('copy', 'cat "{file}" > "{out}.txt"') + task('note', 'echo "{title}" >> ~/titles'));
afterAll(() => user.leave(), 90_000);
const read = (name: string) => readFileSync(join(user.dir, name), 'utf8');
const INTACT = "Tom & Jerry's (1940).pdf";

describe("a name in a shell's script", { timeout: 120_000 }, () => {
  it('fails its job if it would name another file, and runs otherwise', async () => {
    for (const name of [INTACT, 'offer $5.pdf', 'offer .pdf']) user.write(name, name);
    const failed = await user.run('submit', '--wait', 'copy', 'file=offer $5.pdf', 'out=offer');
    expect(failed).toMatchObject({ code: 1, err: expect.stringContaining('write "$1" for {file}') });
    expect(existsSync(join(user.dir, 'offer.txt'))).toBe(false);
    await user.ok('submit', '--wait', 'copy', `file=${INTACT}`, `out=${INTACT}`);
    expect(read(`${INTACT}.txt`)).toBe(INTACT);
  });

  it('is not run if a watch has filled it into another placeholder, not even by a retry', async () => {
    for (const name of [INTACT, '`touch ran`.pdf']) user.write(`inbox/${name}`, name);
    const args = '{"title":"$((1 + 1)): {name}"}';
    const watch = await user.run('watch', 'inbox', '--task', 'note', '--args', args, '--once', '--settle', '1s');
    expect(watch).toMatchObject({ code: 1, out: expect.stringContaining("for {title} in the task's script") });
    const [{ id }] = JSON.parse(await user.ok('jobs', '--failed', '--task', 'note', '--json')).jobs;
    await user.ok('retry', id);
    expect(await user.run('wait', id)).toMatchObject({ code: 1 });
    expect(read('titles')).toBe(`2: ${INTACT}\n`);
    expect(readdirSync(user.dir, { recursive: true }).filter((name) => name.endsWith('ran'))).toEqual([]);
  });
});
