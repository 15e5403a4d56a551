/**
 * Hides the file descriptors that this process has inherited from whatever started the host. A child would otherwise
 * inherit them too, even through a sandbox.
 */
import { existsSync, openSync, readdirSync, readFileSync } from 'node:fs';

const OWN_FILES = '/proc/self/fdinfo';
const O_CLOEXEC = 0o2000000;

/**
 * Caches the inherited descriptors, and in `cover` a descriptor of /dev/null. One scan is enough, because Node sets
 * close-on-exec on the descriptors that it opens later.
 */
let inherited: { readonly fds: readonly number[]; readonly cover: number } | undefined;

/** Returns the entries of `stdio`, from the descriptor `first` on, that replace each inherited file by /dev/null. */
export function coversFrom(first: number): (number | 'ignore')[] {
  // Load the DNS module before listing the descriptors, because loading it may open /dev/urandom without close-on-exec.
  process.getBuiltinModule('node:dns');
  inherited ??= {
    fds: existsSync(OWN_FILES) ? readdirSync(OWN_FILES).map(Number).filter(isInherited) : [],
    cover: openSync('/dev/null', 'r'),
  };
  const { fds, cover } = inherited;
  const covers: (number | 'ignore')[] = [];
  for (let fd = first; fd <= Math.max(...fds); fd += 1) covers.push(fds.includes(fd) ? cover : 'ignore');
  return covers;
}

function isInherited(fd: number): boolean {
  try {
    const flags = /^flags:\s*(\d+)/m.exec(readFileSync(`${OWN_FILES}/${fd}`, 'latin1'))?.[1] ?? '0';
    return (Number.parseInt(flags, 8) & O_CLOEXEC) === 0;
  } catch {
    return false; // It was closed meanwhile.
  }
}
