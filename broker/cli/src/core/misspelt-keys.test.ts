import { expect, test } from 'vitest';
import { isMisspelling } from './misspelt-keys.js';

test.each([
  ['sead', 'seed'],
  ['Seed', 'seed'],
  ['seeds', 'seed'],
  ['seeed', 'seed'],
  ['epoch', 'epochs'],
  ['poch', 'epoch'],
  ['eopch', 'epoch'],
  ['sede', 'seed'],
])('%s is a misspelling of %s', (key, name) => expect(isMisspelling(key, name)).toBe(true));

test.each([
  ['id', 'wd'],
  ['sed', 'seed'],
  ['seed', 'seed'],
  ['comment', 'content'],
  ['seeded', 'seed'],
  ['saad', 'seed'],
  ['dees', 'seed'],
])('%s is no misspelling of %s', (key, name) => expect(isMisspelling(key, name)).toBe(false));
