/** A film that is named in place of a configuration, token, key or CA file. */

import { statSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { refusingPort } from '@reelhost/fixtures/harness';
import { afterAll, expect, it } from 'vitest';
import { User } from '../../tests/user.js';

const LIMIT_BYTES = 64 * 1024 ** 2;
const REFUSAL = 'has more than 64 MiB';
const refusing = await refusingPort();
const user = new User();
afterAll(() => user.leave(), 90_000);

/** A sparse file, which costs no disk space. */
function fileOf(name: string, bytes: number): string {
  user.write(name);
  truncateSync(join(user.dir, name), bytes);
  return join(user.dir, name);
}

const film = fileOf('film.mov', LIMIT_BYTES + 1);
user.write('token', 'secret\n');
user.write('in.mov');
const ENCODE = '-- -i in.mov -c:v libx264 out.mp4';
const FLEET = '--gateway https://127.0.0.1:PORT';
const BRIDGE = 'bridge --gateway wss://127.0.0.1:PORT';
const GATEWAY = 'gateway --state-dir gateway --port 0';

it.each([
  'up --check -c FILM',
  'setup --replace -c FILM',
  `run ${FLEET} --token-file FILM ${ENCODE}`,
  `run ${FLEET} --token-file token --ca-file FILM ${ENCODE}`,
  `${BRIDGE} --device-id one --device-key FILM`,
  `${BRIDGE} --worker-name one --pool-credential-file token --ca-file FILM`,
  `${GATEWAY} --internal-token-file FILM`,
  `${GATEWAY} --tls-cert FILM --tls-key FILM`,
  `${GATEWAY} --database postgres://127.0.0.1:PORT/none?sslrootcert=FILM`,
  'executor ffmpeg --socket none.sock --ca-file FILM',
  'broker --state-dir broker --policy FILM',
])('reelhost %s is refused', async (line) => {
  const { code, out, err } = await user.run(
    ...line.split(' ').map((word) => word.replace('PORT', `${refusing}`).replace('FILM', film)),
  );
  expect(out + err).toContain(REFUSAL);
  expect(code).not.toBe(0);
  expect(statSync(film).size).toBe(LIMIT_BYTES + 1);
});

it('a pipe is refused once it has delivered too much', async () => {
  const { err } = await user.spawn('bash', '-c', `reelhost up --check -c <(head -c ${2 * LIMIT_BYTES} /dev/zero)`)
    .ended;
  expect(err).toContain(REFUSAL);
});

it('a configuration of 10 MB loads, from a file and from a pipe', async () => {
  user.write('large.toml', `${`# ${'é'.repeat(499)}\n`.repeat(10_000)}[[task]]\nname = "last"\ncommand = ["true"]\n`);
  for (const file of ['large.toml', '<(cat large.toml)']) {
    const { code, out } = await user.spawn('bash', '-c', `reelhost up --check -c ${file}`).ended;
    expect({ code, out }).toEqual({ code: 0, out: expect.stringContaining('task last') });
  }
});
