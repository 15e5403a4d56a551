/** Provides a pseudo-terminal for tests of interactive commands. */
import { requires } from '@reelhost/fixtures/harness';

/** A Python script that runs a program in a pseudo-terminal. Its stdin is the keyboard, and EOF closes the terminal. */
export const WINDOW = `
import fcntl, os, pty, select, struct, sys, termios
pid, window = pty.fork()
if pid == 0:
    os.execvp(sys.argv[1], sys.argv[1:])
fcntl.ioctl(window, termios.TIOCSWINSZ, struct.pack('HHHH', int(os.environ['ROWS']), 80, 0, 0))
while True:
    ready = select.select([0, window], [], [])[0]
    if window in ready:
        try:
            os.write(1, os.read(window, 65536))
        except OSError:
            break
    if 0 in ready:
        keys = os.read(0, 4096)
        if not keys:
            break
        os.write(window, keys)
os.close(window)
sys.exit(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) % 256)
`;
/** Whether {@link WINDOW} can run here. */
export const hasPython = requires('python');
