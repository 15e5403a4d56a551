import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { repositoryRoot } from '@reelhost/fixtures/harness';
import { afterAll, expect, test } from 'vitest';
import { checkConfig } from './config.js';
import { joinedGateways, storedCredential } from './sender-credential.js';

const dir = mkdtempSync(join(tmpdir(), 'sender-'));
afterAll(() => rmSync(dir, { recursive: true }));
const places = {
  mode: 'user' as const,
  config: join(dir, 'config.toml'),
  stateDir: '/var/r',
  socket: '/run/r/tay.sock',
};
const folder = join(dir, 'senders/https_my_gateway.example.com');
const stored = { token_file: join(folder, 'token'), ca_file: join(folder, 'authority.pem') };
mkdirSync(folder, { recursive: true });
for (const file of Object.values(stored)) writeFileSync(file, '');
// A join that has failed leaves such a folder.
mkdirSync(join(dir, 'senders/https_other.example.com'));

const watch = (gateway: string, more = '') =>
  checkConfig(`[[watch]]\nfolder = "in"\nout = "out"\npreset = "web-1080p"\ngateway = "${gateway}"\n${more}`, places)
    .watch[0];

test('a block gets the stored token and CA of its gateway, unless it names its own', () => {
  expect(watch('https://MY_gateway.example.com:443/')).toMatchObject(stored);
  expect(watch('https://my_gateway.example.com', 'token_file = "own"\nca_file = "own.pem"')).toMatchObject({
    token_file: join(dir, 'own'),
    ca_file: join(dir, 'own.pem'),
  });
  expect(joinedGateways(places.config)).toEqual(['https://my_gateway.example.com']);
});

test.each(['http://my_gateway.example.com', 'https://my_gateway.example.com:8787', 'https://other.example.com'])(
  'the token is not offered to %s',
  (gateway) => {
    expect(() => watch(gateway)).toThrow(`token_file: is missing, and this host is no sender of ${gateway}`);
  },
);

test('the token and CA that 0.7.0 has stored are found', () => {
  const config = join(repositoryRoot(), 'fixtures/releases/recorded/c79d0480/sender/config.toml');
  const files = Object.values(storedCredential(config, 'https://gateway.example.com'));
  expect(files.map((file) => readFileSync(file, 'utf8'))).toEqual(['token\n', 'authority\n']);
});
