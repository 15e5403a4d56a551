/**
 * Loads the identity for `hello`: a paired device with its Ed25519 key, or a pool worker with the pool credential
 * (specification: Connection handshake and authentication). Secrets come from files that only their owner can read.
 * They stay in memory and go into `hello.auth` only.
 */
import { createPrivateKey, createPublicKey, type KeyObject, randomBytes, sign } from 'node:crypto';
import { readSecretFile } from '@reelhost/daemon/fs/owned-file';
import { type Auth, helloSignatureText, NONCE_MIN_BYTES } from '@reelhost/reelbolt-protocol';
import { ConfigError, readNamedFile } from '../../config-error.js';

export type Identity = {
  readonly kind: 'device' | 'pool';
  /** Device id or worker name. */
  readonly name: string;
  /**
   * Names the device and its public key, or the pool worker. The error for a rejected identity shows this text, so that
   * the owner can compare it with the gateway's records.
   */
  readonly label: string;
  readonly authFor: (gatewayHost: string, wallMs: number) => Auth;
};

/**
 * Loads the identity of a paired device. `keyFile` holds its Ed25519 private key in PKCS#8 PEM.
 * @throws ConfigError if the file cannot be used
 */
export function deviceIdentity(deviceId: string, keyFile: string): Identity {
  const pem = readNamedFile('--device-key', keyFile, readSecretFile);
  let key: KeyObject;
  try {
    key = createPrivateKey({ key: pem, format: 'pem' });
  } catch {
    throw new ConfigError(
      `--device-key: ${keyFile} holds no private key in PEM; make one with \`reelhost device init --out FILE\``,
    );
  }
  if (key.asymmetricKeyType !== 'ed25519') {
    throw new ConfigError(
      `--device-key: ${keyFile} holds a ${key.asymmetricKeyType ?? 'different'} key; Ed25519 is needed`,
    );
  }
  const publicHalf = createPublicKey(key).export({ format: 'jwk' }).x ?? '';
  return {
    kind: 'device',
    name: deviceId,
    label: `device "${deviceId}" with the public key ${publicHalf}`,
    authFor: (gatewayHost, wallMs) => {
      const ts = new Date(wallMs).toISOString();
      const nonce = randomBytes(NONCE_MIN_BYTES * 2).toString('base64url');
      const text = helloSignatureText(deviceId, ts, nonce, gatewayHost);
      return { kind: 'device', deviceId, ts, nonce, sig: sign(null, Buffer.from(text), key).toString('base64url') };
    },
  };
}

/**
 * Loads the identity of a pool worker. The credential file is read again for each `hello`, so a new credential needs no
 * restart.
 * @throws ConfigError if the file cannot be used
 */
export function poolIdentity(workerName: string, credentialFile: string): Identity {
  const read = (): string => {
    const credential = readNamedFile('--pool-credential-file', credentialFile, readSecretFile).trim();
    if (credential === '') throw new ConfigError(`--pool-credential-file: ${credentialFile} is empty`);
    if (!/^(?!["'])[\x21-\x7e]+$/.test(credential)) {
      const hint = 'write the credential alone, in one line of plain text, without quotes';
      throw new ConfigError(`--pool-credential-file: ${credentialFile} holds something else; ${hint}`);
    }
    return credential;
  };
  read();
  const label = `worker "${workerName}" with the pool credential in ${credentialFile}`;
  return { kind: 'pool', name: workerName, label, authFor: () => ({ kind: 'pool', credential: read(), workerName }) };
}
