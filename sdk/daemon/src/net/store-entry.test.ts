import { describe, expect, it } from 'vitest';
import { parseStoreEntry } from './store-rule.js';

describe('an entry of --allow-store', () => {
  it.each([
    ...['', ':', ':443', '*', '*.lan', 'minio.lan:', 'minio.lan:0', 'minio.lan:65536', 'minio.lan:x', 'a b', 'a..b'],
    ...['http://', 'ftp://minio.lan', 'http://minio.lan/bucket', 'user@minio.lan', '10.0.0', '10.0.0.256', '127.1'],
    ...[
      '10.0.0.0/33',
      '[fd00::1',
      '[minio.lan]',
      '[fd00::1]9000',
      'fd00:::1',
      'a'.repeat(100_000),
      ':'.repeat(100_000),
    ],
  ])('"%.40s" is refused with an example of a valid entry', (text) => {
    expect(() => parseStoreEntry(text)).toThrow(/a name, an address or a range.*10\.0\.0\.5:9000/);
  });
});
