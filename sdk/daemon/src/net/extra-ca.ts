/** Reads the CA certificates that an operator adds with `--ca-file`, for every TLS client of a host. */

import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import tls from 'node:tls';
import { readOwnedSettings } from '../fs/settings-file.js';
import { Refusal } from '../process/refusal.js';

/**
 * Returns a file's certificates as PEM. It validates them, because Node would silently ignore bad ones.
 * @throws Refusal, or a file system error
 */
export function readCaFile(path: string): string {
  const blocks = readOwnedSettings(path)
    .split(/(?=-----BEGIN )/)
    .filter((block) => /^-----BEGIN (?:TRUSTED )?CERTIFICATE-----/.test(block));
  if (blocks.length === 0) throw new Refusal('invalid_ca_file', `${path} holds no certificate in PEM`);
  try {
    for (const block of blocks) new X509Certificate(block);
  } catch (cause) {
    throw new Refusal('invalid_ca_file', `${path} holds a certificate that cannot be read`, { cause });
  }
  return blocks.join('\n');
}

/**
 * Returns TLS options that trust `pem` and the default certificates. The defaults must be listed too, because Node's
 * `ca` option replaces them, including `NODE_EXTRA_CA_CERTS`.
 */
export function trusting(pem: string | undefined): { ca?: string[] } {
  return pem === undefined ? {} : { ca: [...defaultCertificates(), pem] };
}

function defaultCertificates(): readonly string[] {
  // `getCACertificates` exists since Node 22.15, and also follows --use-system-ca.
  const { getCACertificates } = tls as { getCACertificates?: () => string[] };
  try {
    const extra = process.env['NODE_EXTRA_CA_CERTS'];
    return getCACertificates?.() ?? [...tls.rootCertificates, ...(extra ? [readFileSync(extra, 'utf8')] : [])];
  } catch {
    return tls.rootCertificates; // Node has warned about that file at its start.
  }
}
