/**
 * Reads a process's file in /proc through one reused buffer, because a scan reads hundreds of them. These files report
 * no size, so `readFileSync` would allocate large buffers and make more system calls for each.
 */
import { closeSync, openSync, readSync } from 'node:fs';

const buffer = Buffer.allocUnsafe(16_384);

/** @throws if the file cannot be read */
export function readProcFile(pid: number, name: 'stat' | 'environ'): string {
  const descriptor = openSync(`/proc/${pid}/${name}`, 'r');
  try {
    for (let text = ''; ; ) {
      const length = readSync(descriptor, buffer, 0, buffer.length, null);
      // `stat` is one short line, which a single read returns whole.
      if (name === 'stat') return buffer.toString('utf8', 0, length);
      if (length === 0) return text;
      text += buffer.toString('latin1', 0, length);
    }
  } finally {
    closeSync(descriptor);
  }
}
