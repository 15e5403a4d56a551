import { expect, it } from 'vitest';
import { malformedRequirement, uncheckedRequirements, unmetRequirements } from './requirements.js';

it.each([
  ['5.1.6-0+deb12u1', '5.1', true],
  ['5.10.1', '5.1', false],
  ['n7.1', '7', true],
  ['9.0', '9.0.0', true],
  ['10.0', '>=9', true],
  ['5.1.6', '>= 5.1 <7', true],
  ['7.0.2', '>=5.1 <7', false],
  ['5.1.6', '<=5', true],
  ['5.1.6', '>5', false],
  ['N-47683-g0e8eb07980-static', '>=6', false],
  ['2024-03-04-git-e30369bc1c', '>=6', false],
  ['N-47683', 'N-47683', true],
  ['none', '<7', false],
])('version %s meets "%s": %s', (offered, wanted, isMet) => {
  expect(malformedRequirement({ ffmpegVersion: wanted })).toBeUndefined();
  expect(unmetRequirements({ ffmpegVersion: wanted }, { ffmpegVersion: offered })).toHaveLength(isMet ? 0 : 1);
});

it('names each missing entry, also of a list that the runner does not advertise', () => {
  const requires = { os: 'linux', encoders: ['aac', 'libx265'], labels: ['gpu'], ops: [], fontsetVersion: null };
  expect(unmetRequirements(requires, { os: 'linux', encoders: ['aac'] })).toEqual(['encoders: libx265', 'labels: gpu']);
});

it.each([{ encoders: 'aac' }, { labels: [1] }, { os: '\0' }, { ffmpegVersion: 9 }, { ffmpegVersion: '^6' }])(
  'rejects %j',
  (requires) => expect(malformedRequirement(requires)).toContain(`requires.${Object.keys(requires)[0]} must be`),
);

it('lists the names that nothing checks', () => {
  expect(uncheckedRequirements({ encoder: 'aac', os: 'linux', constructor: 1 })).toEqual(['encoder', 'constructor']);
});
