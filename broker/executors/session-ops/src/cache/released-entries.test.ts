/** The caches that releases have written, as fixtures/releases/kept-files.ts records them. */
import { cpSync, existsSync, lstatSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { parseStoreEntry } from '@reelhost/daemon/net/store-rule';
import { repositoryRoot, Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, it } from 'vitest';
import { createTransport } from '../transfer/transport.js';
import { digestOf, openCacheKit } from './source-cache.test-kit.js';

const RECORDED = join(repositoryRoot(), 'fixtures/releases/recorded');
const cacheOf = (release) => join(RECORDED, release, 'kept/state/source-cache');
const SIGNED = 'X-Amz-Credential=KEY%2F20270101%2Feu%2Fs3%2Faws4_request&X-Amz-Date=20270101T000000Z&X-Amz-Signature=1';
const scope = new Scope();
afterEach(() => scope.close());

it.each(readdirSync(RECORDED).filter((release) => existsSync(cacheOf(release))))(
  'the sources of %s are hits, copied and pinned',
  async (release) => {
    const kit = await openCacheKit(scope);
    cpSync(cacheOf(release), kit.folder.path, { recursive: true });
    const real = scope.use(createTransport({ variables: {}, allowStores: [parseStoreEntry(kit.origin)] }));
    // The recorded port is part of an entry's name.
    const request = (url, options) => real.request(new URL(kit.urlOf(url.pathname)), options);
    const transport = { ...real, request };
    for (const [name, lines] of Object.entries({ clip: 64, large: 65_536 })) {
      const body = Buffer.from('a cached source\n'.repeat(lines));
      kit.put(`/bucket/${name}`, body);
      for (const canPin of [false, true, true, false]) {
        const url = `http://127.0.0.1:21638/bucket/${name}?${SIGNED}`;
        const staged = await kit.stage('/', { url }, { services: { transport, canPin: () => canPin } });
        expect(staged).toMatchObject({
          result: { bytes: body.length, sha256: digestOf(body) },
          sha256: digestOf(body),
        });
        expect(lstatSync(staged.path).isSymbolicLink()).toBe(canPin && name === 'large');
      }
    }
    expect(kit.statuses()).toEqual(Array(8).fill(304));
  },
);
