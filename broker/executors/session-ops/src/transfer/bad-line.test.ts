import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseStoreEntry } from '@reelhost/daemon/net/store-rule';
import { badLineSuite } from '@reelhost/fixtures/harness';
import { newFile, openFile } from '../session/folder-files.js';
import { download } from './download.js';
import { createTransport } from './transport.js';
import { upload } from './upload.js';

const { testOnBadLine, time } = await badLineSuite();

testOnBadLine((origin, scope) => {
  const transport = scope.use(createTransport({ variables: {}, allowStores: [parseStoreEntry(origin)] }));
  const request = { url: origin, maxBytes: 1e9, signal: new AbortController().signal, clock: time };
  return {
    async get() {
      const path = join(await scope.tempDir(), 'file');
      await download(transport, { ...request, target: { create: () => newFile(path) } });
      return readFileSync(path, 'utf8');
    },
    async put(content) {
      const path = join(await scope.tempDir(), 'file');
      writeFileSync(path, content);
      return upload(transport, { ...request, source: { open: () => openFile(path) } });
    },
  };
});
