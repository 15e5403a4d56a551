import { parse } from 'smol-toml';
import { expect, it } from 'vitest';
import { asMeant } from './typed-text.js';

it('reads a configuration whose quotes, spaces or line endings were changed by pasting', () => {
  const typed = [
    '```toml',
    '# don’t “touch” this',
    'a\u00a0= “a folder”',
    'b = "“kept”\u00a0and \\"quoted\\""',
    "c = 'C:\\x\u00a0y'",
    '```',
  ];
  const meant = { a: 'a folder', b: '“kept”\u00a0and "quoted"', c: 'C:\\x\u00a0y' };
  for (const end of ['\n', '\r\n', '\r']) expect(parse(asMeant(typed.join(end)))).toEqual(meant);
});
