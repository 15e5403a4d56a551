import { expect, test } from 'vitest';
import { namesCgroup } from './cgroup-refusal.js';

test.each([
  ['crun: the requested cgroup controller `cpu` is not available', true],
  ['crun: open `memory.max` for writing: No such file or directory', true],
  ['opening file `cpu.max` for writing: Permission denied', true],
  ['no space left on device', false],
])('"%s" is about a cgroup: %s', (refusal, expected) => {
  expect(namesCgroup(refusal)).toBe(expected);
});
