/**
 * SQLite is a native module. Its package can be there without the binary: npm ran no install scripts, or Node was
 * changed afterwards.
 */
import { Refusal } from './refusal.js';

/** The native module cannot be loaded. The message has the remedy. Another start would not help. */
export class NativeModuleError extends Refusal {
  constructor(cause: unknown) {
    const message = `better-sqlite3 cannot be loaded by Node ${process.versions.node}: use Node 22.14 or newer and install reelhost again, or install it with "npm install --global --ignore-scripts=false reelhost" and a C++ compiler`;
    super('native_module', message, { cause });
  }
}

/** Shows a missing binary before anything else happens. @throws NativeModuleError */
export function tryNativeModule(open: (path: string) => { close(): unknown }): void {
  try {
    open(':memory:').close();
  } catch (cause) {
    throw new NativeModuleError(cause);
  }
}

/** Whether a program could not be loaded because the whole package is missing: npm skips it when it cannot compile it. */
export function lacksNativeModule(error: unknown): boolean {
  const { code, message } = error as NodeJS.ErrnoException;
  return /MODULE_NOT_FOUND$/.test(code ?? '') && message.includes('better-sqlite3');
}
