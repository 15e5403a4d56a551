/**
 * Calls the C library through koffi, for the system calls that Node lacks (docs/adr/0032). Only the first call loads
 * koffi. A failed load is tried again at the next call, because an upgrade removes the package for a moment.
 */
import { createRequire } from 'node:module';
import { getSystemErrorName } from 'node:util';
import type * as Koffi from 'koffi';

/** Each returns -1 and sets `errno` if it fails. */
const PROTOTYPES = {
  fcntl: 'int fcntl(int, int, int)',
  fcntlLock: 'int fcntl(int, int, const void *)',
  fgetxattr: 'intptr_t fgetxattr(int, const char *, void *, size_t)',
  fremovexattr: 'int fremovexattr(int, const char *)',
  fsetxattr: 'int fsetxattr(int, const char *, const void *, size_t, int)',
  getsockopt: 'int getsockopt(int, int, int, void *, void *)',
  ioctl: 'int ioctl(int, unsigned long, void *)',
  lgetxattr: 'intptr_t lgetxattr(const char *, const char *, void *, size_t)',
  llistxattr: 'intptr_t llistxattr(const char *, void *, size_t)',
  poll: 'int poll(void *, unsigned long, int)',
  socketpair: 'int socketpair(int, int, int, void *)',
} as const;
/** koffi throws if more than 256 calls are pending, so further ones wait here. */
const MAX_PENDING_CALLS = 64;

type CallName = keyof typeof PROTOTYPES;
type Argument = number | string | NodeJS.TypedArray;
type NativeFunction = ReturnType<Koffi.LibraryHandle['func']>;

interface Library {
  readonly errno: () => number;
  readonly handle: Koffi.LibraryHandle;
  readonly functions: Partial<Record<CallName, NativeFunction>>;
}

let library: Library | undefined;
let pendingCalls = 0;
const waiting: (() => void)[] = [];

/** Loads koffi. @returns why it cannot be loaded, or undefined if it can */
export function systemCallProblem(): string | undefined {
  try {
    load();
    return undefined;
  } catch (error) {
    return (error as Error).message;
  }
}

/**
 * Makes a call that never waits for a disk.
 * @throws an error with `code` and `errno`, as Node's own calls do, or one without them if koffi cannot be loaded
 */
export function callSync(name: CallName, ...args: Argument[]): number {
  const { errno } = load();
  const result: number = functionOf(name)(...args);
  if (result < 0) throw systemError(name, errno());
  return result;
}

/** Makes a call in Node's thread pool, like one of `node:fs/promises`. @throws what {@link callSync} throws */
export async function call(name: CallName, ...args: Argument[]): Promise<number> {
  const { errno } = load();
  if (pendingCalls < MAX_PENDING_CALLS) pendingCalls++;
  else await new Promise<void>((resolve) => waiting.push(resolve));
  try {
    return await new Promise<number>((resolve, reject) => {
      functionOf(name).async(...args, (error: Error | null, result: number) => {
        // koffi provides the thread's `errno` only during this callback.
        const number = errno();
        if (error === null && result >= 0) resolve(result);
        else reject(error ?? systemError(name, number));
      });
    });
  } finally {
    const next = waiting.shift();
    if (next === undefined) pendingCalls--;
    else next();
  }
}

function load(): Library {
  if (library !== undefined) return library;
  try {
    // No bundler follows this `require`, so the native module stays outside of our bundles and of a user's.
    const require = createRequire(import.meta.url);
    const koffi = require('koffi') as typeof Koffi;
    // The process's own symbols include those of its C library, whichever that is.
    library = { errno: koffi.errno, handle: koffi.load(null), functions: {} };
    return library;
  } catch (cause) {
    throw new Error(`koffi cannot be loaded (${(cause as Error).message.split('\n')[0]})`, { cause });
  }
}

function functionOf(name: CallName): NativeFunction {
  const { handle, functions } = load();
  functions[name] ??= handle.func(PROTOTYPES[name]);
  return functions[name];
}

function systemError(syscall: CallName, errno: number): NodeJS.ErrnoException {
  const code = getSystemErrorName(-errno);
  return Object.assign(new Error(`${syscall} failed with ${code}`), { code, errno: -errno, syscall });
}
