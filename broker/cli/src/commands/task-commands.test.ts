import { expect, test } from 'vitest';
import { runCommand } from './commands.js';

test.each([
  ['ls -l', true],
  ['', true],
  ['--timeout 5x -- ls', false],
  ['--timeout 5x transcribe', false],
  ['--tiemout 5s -- ls', false],
  ['--follow --json -- ls', false],
  ['transcribe --env', false],
])('"submit %s" is a usage error; it mentions the separator: %s', async (line, hasHint) => {
  const error = await runCommand(`submit ${line}`.trim().split(' ')).catch((thrown) => thrown);
  expect(error).toMatchObject({ code: 2, message: expect.stringContaining('(see: reelhost submit --help)') });
  expect(error.message.includes('a command goes after "--"')).toBe(hasHint);
});
