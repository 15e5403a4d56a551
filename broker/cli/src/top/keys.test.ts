import { expect, it } from 'vitest';
import { NO_INPUT, readKeys } from './keys.js';

function keysOf(...chunks: string[]) {
  let reader = NO_INPUT;
  return chunks.flatMap((chunk) => {
    const read = readKeys(reader, chunk);
    reader = read.reader;
    return read.keys;
  });
}

it.each([
  ['several keys in one read', ['\x1b[Bj\x1bOA\r\x7f'], ['down', 'j', 'up', 'enter', 'backspace']],
  ['Esc alone', ['\x1b'], ['escape']],
  ['a sequence split between reads', ['\x1b[', '6~'], ['pageDown']],
  ['F1, Alt-c and Ctrl-Right as no key', ['\x1bOP\x1bc\x1b[1;5C'], []],
  ['pasted text as no key', ['\x1b[200~fancy', ' copy\x1b', '[201~q'], ['q']],
])('reads %s', (_name, chunks, keys) => {
  expect(keysOf(...chunks)).toEqual(keys);
});
