import { expect, it } from 'vitest';
import { commandSlice } from './command-slice.js';

it.each([
  ['lowest', 'rootless', 'systemd', '-.slice'],
  ['low', 'rootless', 'systemd', undefined],
  ['lowest', 'rootful', 'systemd', undefined],
  ['lowest', 'vm', 'systemd', undefined],
  ['lowest', 'rootless', 'cgroupfs', undefined],
  ['lowest', 'rootless', 'none', undefined],
] as const)('at priority %s, a %s engine with the driver %s gets the slice %s', (priority, mode, driver, slice) => {
  expect(commandSlice(priority, { containerMode: mode, support: { CgroupDriver: driver } })).toBe(slice);
});
