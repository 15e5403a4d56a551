/**
 * Makes the key that identifies this computer to a gateway: Ed25519, PKCS#8 PEM, readable by its owner only. The
 * private key never leaves the file. The public key is registered at the gateway. An existing file is never changed.
 */
import { createPublicKey, generateKeyPairSync, type KeyObject, sign } from 'node:crypto';
import { dirname } from 'node:path';
import { readSecretFile } from '@reelhost/daemon/fs/owned-file';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';
import { expandHome } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';

/** The public key, in the two forms that gateways accept. */
export interface DevicePublicKey {
  /** Absolute path of the private key's file. */
  readonly file: string;
  /** The raw 32 bytes, base64url without padding. */
  readonly publicKey: string;
  /** SubjectPublicKeyInfo, PEM. */
  readonly publicKeyPem: string;
}

/** A key that is not stored yet. */
export interface NewKey {
  /** The raw 32 bytes, base64url without padding. */
  readonly publicKey: string;
  readonly privateKey: KeyObject;
}

export function newKey(): NewKey {
  const { privateKey, publicKey } = generateKeyPairSync('ed25519');
  return { publicKey: rawKeyOf(publicKey), privateKey };
}

/**
 * Stores a key under the first free name of the series `device.pem`, `device-2.pem`, `device-3.pem` and so on.
 * @param first the absolute path of the series' first file
 * @param reserved a path that is not free, even if its file is missing
 * @throws CommandError unexpected if the key cannot be written
 */
export function storeUnderFreeName(first: string, key: NewKey, reserved?: string): DevicePublicKey {
  for (let count = 1; ; count += 1) {
    const file = count === 1 ? first : first.replace(/\.pem$|$/, `-${count}$&`);
    const stored = file === reserved ? undefined : storeKey(file, key);
    if (stored !== undefined) return stored;
  }
}

/**
 * Creates the key.
 * @param out the file's path; `~/` is expanded, and missing folders are created with mode 0700
 * @throws CommandError usage if the file exists, unexpected if it cannot be written
 */
export async function createDeviceKey(out: string): Promise<DevicePublicKey> {
  const file = expandHome(out);
  const stored = storeKey(file, newKey());
  if (stored !== undefined) return stored;
  throw new CommandError(
    ExitCode.usage,
    `${file} exists and was not changed; a new key would make this a new device. Choose another --out, or move the old key away first`,
  );
}

/** @returns undefined if the file exists */
function storeKey(file: string, { privateKey }: NewKey): DevicePublicKey | undefined {
  try {
    makePrivateFolder(dirname(file));
    writeWhole(file, privateKey.export({ format: 'pem', type: 'pkcs8' }).toString(), { replace: false });
  } catch (error) {
    const { code, path } = error as NodeJS.ErrnoException;
    if (code === 'EEXIST' && path === file) return undefined;
    throw new CommandError(ExitCode.unexpected, `cannot write ${file}: ${(error as Error).message}`, { cause: error });
  }
  return describeKey(file, createPublicKey(privateKey));
}

/**
 * Reads the public half of a key.
 * @throws CommandError badConfig when the file holds no Ed25519 key, or others may read it
 */
export function readDeviceKey(file: string): DevicePublicKey {
  try {
    return describeKey(file, createPublicKey(readSecretFile(file)));
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    // Show the message of a file error, but replace OpenSSL's, which would not help the user.
    const why = /^(?:E[A-Z]+|file_forbidden|file_too_large)$/.test(code ?? '')
      ? message
      : `${file} holds no device key`;
    throw new CommandError(ExitCode.badConfig, why, { cause: error });
  }
}

/** Signs a text with a key that {@link readDeviceKey} has accepted. @returns base64url */
export function signWithDeviceKey(file: string, text: string): string {
  return sign(null, Buffer.from(text), readSecretFile(file)).toString('base64url');
}

function describeKey(file: string, key: KeyObject): DevicePublicKey {
  return { file, publicKey: rawKeyOf(key), publicKeyPem: key.export({ format: 'pem', type: 'spki' }).toString() };
}

function rawKeyOf(key: KeyObject): string {
  const { x, crv } = key.export({ format: 'jwk' });
  if (x === undefined || crv !== 'Ed25519') throw new Error('this is not an Ed25519 key');
  return x;
}
