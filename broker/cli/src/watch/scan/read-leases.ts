/**
 * Queries Linux for whether files are open for writing. Linux refuses a read lease on such a file, even if `/proc` hides
 * the writer. Node has no `fcntl`, so a fixed Perl script takes each lease and releases it at once.
 *
 * One Perl process serves all queries until `close`. It also ends with this process, at the end of its input.
 */
import { type ChildProcessByStdio, spawn } from 'node:child_process';
import type { Readable, Writable } from 'node:stream';
import { systemProgram } from '@reelhost/daemon/platform/system-folders';

/** `unknown` is the answer for another user's file, on a file system without leases, and on a host without Perl. */
export type LeaseAnswer = 'written' | 'free' | 'unknown';

type Perl = ChildProcessByStdio<Writable, Readable, null>;

const F_SETLEASE = 1024;
/**
 * Reads paths that end in NUL, and prints one letter for each. A writer that opens the file during the lease causes
 * SIGIO, which would end the script. `open` fails with EAGAIN while a file server holds a write lease for its client.
 * That attempt recalls the server's lease, so a later query gets the true answer.
 */
const SCRIPT = `use Fcntl; use Errno 'EAGAIN'; $SIG{IO} = 'IGNORE'; $/ = "\\0"; $| = 1;
while (<STDIN>) {
  chomp;
  my $isFree = sysopen(F, $_, O_RDONLY | O_NONBLOCK | O_NOFOLLOW | O_NOCTTY) && fcntl(F, ${F_SETLEASE}, F_RDLCK);
  my $answer = $isFree ? 'f' : $! == EAGAIN ? 'w' : 'u';
  close F;
  print $answer;
}`;
const ANSWERS: Readonly<Record<string, LeaseAnswer>> = { f: 'free', w: 'written' };

export class ReadLeases {
  #perl: Perl | undefined;

  constructor(private readonly program: string | undefined = systemProgram('perl')) {}

  /**
   * Returns an answer for each path, and never rejects. Queries must not overlap.
   * @param paths absolute, and on local disks, because NFS and SMB also refuse a lease on a finished file
   */
  async query(paths: readonly string[]): Promise<LeaseAnswer[]> {
    if (paths.length > 0) this.#perl ??= this.#start();
    const letters = paths.length === 0 || this.#perl === undefined ? '' : await exchange(this.#perl, paths);
    if (letters.length < paths.length) this.close();
    return paths.map((_, at) => ANSWERS[letters.charAt(at)] ?? 'unknown');
  }

  /** Ends the Perl process, which would keep this one alive. The next query starts another. */
  close(): void {
    this.#perl?.stdin.end();
    this.#perl = undefined;
  }

  #start(): Perl | undefined {
    if (this.program === undefined) return undefined;
    try {
      const perl = spawn(this.program, ['-e', SCRIPT], {
        cwd: '/',
        env: {},
        stdio: ['pipe', 'pipe', 'ignore'],
      });
      perl.on('error', () => undefined);
      if (perl.pid === undefined) return undefined;
      perl.stdin.on('error', () => undefined);
      perl.stdout.on('error', () => undefined);
      perl.on('exit', () => {
        if (this.#perl === perl) this.#perl = undefined;
      });
      return perl;
    } catch {
      // `spawn` throws for some causes, such as a shortage of memory.
      return undefined;
    }
  }
}

/** Returns the script's letters, which are fewer than the paths if Perl has ended. */
function exchange({ stdin, stdout }: Perl, paths: readonly string[]): Promise<string> {
  if (stdout.destroyed) return Promise.resolve('');
  return new Promise((resolve) => {
    let letters = '';
    const finish = (): void => {
      stdout.off('data', take).off('close', finish);
      resolve(letters);
    };
    const take = (chunk: Buffer): void => {
      letters += chunk.toString('latin1');
      if (letters.length >= paths.length) finish();
    };
    stdout.on('data', take).on('close', finish);
    stdin.write(paths.map((path) => `${path}\0`).join(''));
  });
}
