/** Declares the error for an unusable configuration, and reads the files that flags name. */

import { Refusal } from '@reelhost/daemon/process/refusal';
import { shellWord } from '@reelhost/protocol/internal';

/**
 * A setting or a file is unusable. At startup, this error makes the bridge exit with 78. The message holds no secret.
 */
export class ConfigError extends Error {
  constructor(message: string, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.name = 'ConfigError';
  }
}

/** Reads the file that an option names. @throws ConfigError */
export function readNamedFile(option: string, path: string, read: (path: string) => string): string {
  try {
    return read(path);
  } catch (error) {
    if (error instanceof Refusal) throw new ConfigError(`${option}: ${error.message}`);
    const code = (error as NodeJS.ErrnoException).code ?? 'unreadable';
    const hint =
      option === '--device-key' && code === 'ENOENT'
        ? `; create one: reelhost device init --out ${shellWord(path)}`
        : '';
    throw new ConfigError(`${option}: ${path} cannot be read (${code})${hint}`, error);
  }
}
