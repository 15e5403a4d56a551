/** A gateway's token that was pasted into `token_file`, in place of the name of its file. */
import { existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { refusingPort } from '@reelhost/fixtures/harness';
import { expect } from 'vitest';
import { eventually, type Owner, test } from '../../tests/owner.js';

const TOKEN = 'pasted-secret-of-my-own';
const GATEWAY = `gateway = "http://127.0.0.1:${await refusingPort()}"\ntoken_file = "${TOKEN}"\n`;

/** Makes every Node process record its command line, also one that ends at once. */
function recordArgv(owner: Owner) {
  const file = join(owner.dir, 'argv.log');
  owner.write(
    'argv.cjs',
    `require('node:fs').appendFileSync(${JSON.stringify(file)}, process.argv.join(' ') + '\\n');`,
  );
  return { option: `-r "${owner.dir}/argv.cjs"`, read: () => (existsSync(file) ? readFileSync(file, 'utf8') : '') };
}

test('of a watch stays out of command lines, messages and the state directory, and the host runs', async ({
  owner,
}) => {
  const argv = recordArgv(owner);
  mkdirSync(join(owner.dir, 'in'));
  owner.configure(`[[watch]]\nfolder = "${owner.dir}/in"\nout = "${owner.dir}/out"\npreset = "web-1080p"\n${GATEWAY}`);
  await owner.spawn('sh', '-c', `NODE_OPTIONS="$NODE_OPTIONS "'${argv.option}' exec reelhost up`).says('broker.ready');
  await eventually(async () =>
    expect((await owner.run('status')).out).toContain('of token_file cannot be read (ENOENT)'),
  );
  expect(argv.read()).toMatch(/ watch .*--attached/);
  const commands = [['status', '--json'], ['logs'], ['doctor'], ['restart', 'in']];
  const said = await Promise.all(commands.map((words) => owner.run(...words)));
  const stored = readdirSync(owner.places.stateDir, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && /\.(json|log|jsonl)$/.test(entry.name))
    .map((entry) => readFileSync(join(entry.parentPath, entry.name), 'utf8'));
  expect(JSON.stringify([argv.read(), said, stored])).not.toContain(TOKEN);

  // The value still names a file.
  owner.write(`home/config/${TOKEN}`, 'the-real-token', 0o600);
  await owner.run('restart', 'in');
  await eventually(async () => expect((await owner.run('logs')).out).toMatch(/watching/i));
});

test('of a task stays out of the message of its check', async ({ owner }) => {
  owner.configure(`[[task]]\nname = "ocr"\n${GATEWAY}`);
  const refused = await owner.run('up', '--check');
  expect(refused.err).toContain('token_file cannot be read (ENOENT)');
  expect(JSON.stringify(refused)).not.toContain(TOKEN);

  owner.write(`home/config/${TOKEN}`, 'the-real-token', 0o600);
  expect(await owner.run('up', '--check')).toMatchObject({ code: 0 });
});
