/**
 * Explains why SQLite's native module cannot be loaded. Its package can be installed without the binary: npm ran no
 * install scripts, or Node was changed afterwards. The binary can also be too new for the system's C libraries.
 */
import { INSTALL_HINT } from '../install-hint.js';
import { Refusal } from './refusal.js';

/** The native module cannot be loaded. The message has the remedy. Another start would not help. */
export class NativeModuleError extends Refusal {
  constructor(cause: unknown) {
    const [reason = ''] = (cause instanceof Error ? cause.message : String(cause)).split('\n');
    super('native_module', `better-sqlite3 cannot be loaded (${reason}): ${fixFor(reason)}`, { cause });
  }
}

function fixFor(reason: string): string {
  if (/GLIBC|CXXABI/.test(reason)) {
    return 'its binary needs glibc 2.34 and the libstdc++ of GCC 11, as in Debian 12, Ubuntu 22.04 and RHEL 9; use such a system, or a container';
  }
  return `install reelhost again with Node 22.14 or newer (this is ${process.versions.node}), or with a C++ compiler and npm's --ignore-scripts=false; ${INSTALL_HINT}`;
}

/**
 * Opens an empty database, so that a missing binary is reported before anything else happens.
 * @throws NativeModuleError
 */
export function tryNativeModule(open: (path: string) => { close(): unknown }): void {
  try {
    open(':memory:').close();
  } catch (cause) {
    throw new NativeModuleError(cause);
  }
}

/**
 * Whether `error` says that the package better-sqlite3 is missing altogether. npm skips that package if it cannot
 * compile it.
 */
export function lacksNativeModule(error: unknown): boolean {
  const { code, message } = error as NodeJS.ErrnoException;
  return /MODULE_NOT_FOUND$/.test(code ?? '') && message.includes('better-sqlite3');
}
