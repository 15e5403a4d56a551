import { expect, it } from 'vitest';
import { announcedDigest } from './image-digest.js';

it.each([
  ['r:5000/a@sha256:index', ['r:5000/a@sha256:platform', 'r:5000/a@sha256:index'], 'sha256:index'],
  ['r:5000/a:v1', ['mirror/a@sha256:other', 'r:5000/a@sha256:own'], 'sha256:own'],
  ['r:5000/a', ['mirror/a@sha256:other', 'r:5000/a@sha256:own'], 'sha256:own'],
  ['renamed', ['r/a@sha256:own'], 'sha256:own'],
  ['built-here', null, 'sha256:id'],
])('%s with the digests %j is announced as %s', (name, RepoDigests, digest) => {
  expect(announcedDigest(name, { Id: 'sha256:id', RepoDigests })).toBe(digest);
});
