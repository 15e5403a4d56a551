import { expect, it } from 'vitest';
import { StateFolderError, takeStateFolder } from './private-folder.js';

it('refuses a folder with the error class of release d1403b0', () => {
  expect(() => takeStateFolder('')).toThrow(StateFolderError);
  expect(() => takeStateFolder('')).toThrow(
    expect.objectContaining({ name: 'StateFolderError', code: 'invalid_state_dir' }),
  );
});
