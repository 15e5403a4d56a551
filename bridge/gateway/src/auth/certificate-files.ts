/** Follows the files of `--tls-cert` and `--tls-key`, so that a renewal needs no restart. */

import { createPrivateKey, X509Certificate } from 'node:crypto';
import { createSecureContext } from 'node:tls';
import { readSettingsFile } from '@reelhost/daemon/fs/settings-file';
import type { EventLog } from '@reelhost/daemon/log/bounded-log';

/** Two PEM strings, or the paths of their files. */
export interface CertificatePair {
  readonly cert: string;
  readonly key: string;
}

/** The polling interval. A file watcher would miss renewals by certbot and Kubernetes, which replace symbolic links. */
const POLL_EVERY_MS = 10_000;

/** Calls `use` with each new valid pair, at a poll or at SIGHUP. @returns a function that stops following the files */
export function followCertificate(
  files: CertificatePair,
  initial: CertificatePair,
  use: (pair: CertificatePair) => void,
  log: EventLog,
): () => void {
  let served = initial;
  let lastProblem: string | undefined;
  const check = (): void => {
    try {
      const pair = { cert: readSettingsFile(files.cert), key: readSettingsFile(files.key) };
      if (pair.cert !== served.cert || pair.key !== served.key) {
        const { validTo } = validate(pair);
        use(pair);
        served = pair;
        log('info', 'certificate.loaded', { validTo });
      }
      lastProblem = undefined;
    } catch (error) {
      const reason = `the previous certificate stays in use: ${(error as Error).message}`;
      if (reason !== lastProblem) log('warn', 'certificate.unusable', { reason });
      lastProblem = reason;
    }
  };
  const timer = setInterval(check, POLL_EVERY_MS).unref();
  process.on('SIGHUP', check);
  return () => {
    clearInterval(timer);
    process.off('SIGHUP', check);
  };
}

function validate(pair: CertificatePair): X509Certificate {
  const certificate = new X509Certificate(pair.cert);
  // Check that the key matches the certificate. `createSecureContext` accepts a key of a different type, and every
  // handshake would then fail.
  if (!certificate.checkPrivateKey(createPrivateKey(pair.key))) throw new Error('--tls-key does not match --tls-cert');
  createSecureContext(pair);
  return certificate;
}
