import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { requires, Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, it } from 'vitest';
import { diskSpace, diskSpaceSync } from './disk-space.js';

const scope = new Scope();
afterEach(() => scope.close());

/**
 * An empty FUSE file system with the block sizes of virtiofs. The layouts are those of linux/fuse.h. Until its input
 * ends, each reply needs an echo from the test, so a call that blocks the event loop fails.
 */
const SERVER = `
import ctypes, os, select, struct, sys
fd = os.open("/dev/fuse", os.O_RDWR)
options = f"fd={fd},rootmode=40000,user_id=0,group_id=0".encode()
assert ctypes.CDLL(None).mount(b"test", sys.argv[1].encode(), b"fuse", 0, options) == 0
print(flush=True)
GETATTR, STATFS, INIT = 3, 17, 26
replies = {
    INIT: struct.pack("6I", 7, 22, 0, 0, 0, 4096),
    GETATTR: struct.pack("16xQ52xII20x", 1, 0o40700, 2),
    STATFS: struct.pack("5Q3I28x", 1000, 500, 250, 0, 0, 1 << 20, 255, 4096),
}
while True:
    _, opcode, unique = struct.unpack_from("IIQ", os.read(fd, 1 << 20))
    print(flush=True)
    is_echoed = select.select([0], [], [], 10)[0] and os.read(0, 64) is not None
    body = replies.get(opcode, b"") if is_echoed else b""
    os.write(fd, struct.pack("IiQ", 16 + len(body), 0 if body else -38, unique) + body)
`;

it.runIf(requires('mount', 'program:python3'))('free blocks are counted in frsize, not bsize', async ({ skip }) => {
  if (!existsSync('/dev/fuse')) skip('no /dev/fuse');
  const folder = await scope.tempDir('fuse');
  const server = spawn('python3', ['-c', SERVER, folder], { stdio: ['pipe', 'pipe', 'inherit'] });
  scope.defer('server', async () => void (server.kill() && (await once(server, 'exit'))));
  await once(server.stdout, 'data');
  server.stdin.write('\n');
  server.stdout.pipe(server.stdin);
  try {
    const expected = { freeBytes: 250 * 4_096, totalBytes: 1_000 * 4_096 };
    expect(await diskSpace(folder)).toMatchObject(expected);
    server.stdout.unpipe();
    await once(server.stdin.end(), 'close');
    expect(diskSpaceSync(folder)).toMatchObject(expected);
  } finally {
    server.kill();
    execFileSync('umount', ['-l', folder]);
  }
});
