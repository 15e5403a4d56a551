import { expect, test } from 'vitest';
import { checkConfig } from './config.js';

const places = { mode: 'user' as const, config: '/etc/r/config.toml', stateDir: '/var/r', socket: '/run/r/tay.sock' };
const offered = '[[task]]\nname = "ocr"\ncommand = ["x", "{file}", "{out}"]\nidempotent = true\noffer = true\n';
const sent = '[[task]]\nname = "ocr"\ngateway = "https://gateway.example.com"\ntoken_file = "token"\n';
const executor = '[[executor]]\nname = "own"\ncommand = ["x"]\n';
const paired =
  '[bridge]\ngateway = "wss://example.com"\ndevice_id = "d"\ndevice_key = "k"\nplatform_url = "https://example.com"\n';

test.each([
  ['offer: needs idempotent = true', offered.replace('idempotent = true\n', '')],
  ['task[0].offer: needs a reelhost gateway', paired + offered],
  ['executor[0].offer: needs a reelhost gateway', `${paired}${executor}offer = ["a"]`],
  ['ignore_pause: must not be true with offer', `${offered}ignore_pause = true`],
  ['inputs: must be a list of the names', `${sent}inputs = "assets"`],
  ['inputs[0]: must be a list of the names', `${sent}inputs = ["../textures"]`],
  ['inputs: must not have out', `${sent}inputs = ["out"]`],
  ['max_input_files: needs inputs', `${sent}max_input_files = 5`],
  ['max_input_bytes: ', `${sent}inputs = ["a"]\nmax_input_bytes = 40_000_000_000`],
  ['inputs: needs offer', `${executor}inputs = ["assets"]`],
  ['offer_args: must not have a:', `${executor}offer = ["t"]\ninputs = ["a"]\noffer_args = { a = ["x"] }`],
  ['no sender could fill {lang}', offered.replace('{out}', '{lang}')],
  ['has no dependency', offered.replace('{out}', '{after.stdout}')],
  ['must not have out', `${offered}offer_args = { out = ["/a"] }`],
  ['defaults: must not have out', `${offered}defaults = { out = "/home/me/latest" }`],
  ['the command has no {lang}', `${offered}offer_args = { lang = ["eng"] }`],
  ['offer_args.lang: must be a list', `${offered}offer_args = { lang = "eng" }`],
  ['labels: needs gateway', `${offered}labels = ["fast"]`],
  ['labels: must be a list of labels', `${sent}labels = { speed = "fast" }`],
  ['labels[0]: must be 1 to 100 bytes', `${sent}labels = [""]`],
  ['name: on a fleet', offered.replace('ocr', 'read text')],
  ['token_file: needs gateway', `${offered}token_file = "token"`],
  ['must be a list of its tasks', `${executor}offer = true`],
  ['must not start with "reelhost."', `${executor}offer = ["reelhost.run.v1"]`],
  ['a is offered twice', `${executor}offer = ["a", "a"]`],
  ['also the name of a [[task]]', `${sent}${executor}offer = ["ocr"]`],
  ['does not apply to a built-in executor', '[[executor]]\nname = "ffmpeg"\noffer = ["a"]'],
  ['command: does not apply to a task with gateway', `${sent}command = ["x"]`],
  ['offer: does not apply to a task with gateway', `${sent}offer = true`],
  ['idempotent: must not be false', `${sent}idempotent = false`],
  ['token_file: is missing', sent.replace('token_file = "token"', '')],
  ['gateway: must have no password', sent.replace('//', '//a:b@')],
])('refuses with "%s"', (message, text) => {
  expect(() => checkConfig(text, places)).toThrow(message);
});

test('refuses a generated token in place of its file, and does not repeat it', () => {
  const token = Buffer.alloc(32, 0xfb).toString('base64url');
  const check = (value: string) => () => checkConfig(sent.replace('"token"', `"${value}"`), places);
  expect(check(token)).toThrow('token_file: looks like a token');
  expect(check(token)).not.toThrow(token);
  expect(check(`rh-sender.abcdefghjkmnpqrs.${token}`)).toThrow('token_file: looks like a token');
  expect(check(`./${token}`)).not.toThrow();
});
