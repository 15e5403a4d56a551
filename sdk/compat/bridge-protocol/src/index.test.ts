/** The aliases that are more than a new name behave as in release d1403b0. */
import { expect, it } from 'vitest';
import * as old from './index.js';

it('readInbound gives the size of a message in bytes', () => {
  const text = '{"v":1,"type":"bye","id":"ü","payload":{"reason":"done"}}';
  for (const data of [text, Buffer.from(text)])
    expect(old.readInbound(data, 'runnerToGateway')).toMatchObject({ kind: 'message', bytes: text.length + 1 });
  expect(old.readInbound('{', 'runnerToGateway')).toMatchObject({ kind: 'malformed', reason: 'not_json' });
});

it('withholdUrls withholds every URL, however many there are', () => {
  const manifest = Array.from({ length: old.MAX_WITHHELD + 1 }, (_, n) => ({ url: `https://store.invalid/${n}?sig` }));
  const { text, secrets } = old.withholdUrls(JSON.stringify({ manifest }));
  expect(JSON.parse(text).manifest.at(-1)).toEqual({ url: 'reelhost-secret:s1024' });
  expect(Object.values(secrets)).toEqual(manifest.map(({ url }) => url));
  expect(old.urlWithoutQuery('https://me:secret@store.invalid/a?sig#b')).toBe('https://store.invalid/a');
});

it('derives the lists and rules of the specification', () => {
  expect(old.MESSAGE_DIRECTIONS).toMatchObject({
    assign: ['gatewayToRunner'],
    bye: ['runnerToGateway', 'gatewayToRunner'],
  });
  expect(old.capabilityViolations({ container: 'none', runtimeImageDigest: null, jobTypes: old.JOB_TYPES })).toEqual([
    'container "none" must not advertise remotion.workspace-session',
  ]);
});
