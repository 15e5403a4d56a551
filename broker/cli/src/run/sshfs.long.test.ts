/** A real sshfs loses its connection while a read is under way. That read ends the file without any error. */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { requires } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { ChunkHost, LONG_WAIT } from '../../tests/chunk-host.js';

const host = new ChunkHost();
afterAll(() => host.close());

// It stands for ssh. Once the file `cut` exists, it relays another megabyte and exits.
const RELAY = `#!${process.execPath}
const fs = require('node:fs');
const server = require('node:child_process').spawn('/usr/lib/openssh/sftp-server');
const cut = ${JSON.stringify(host.path('cut'))};
let left = 1e6;
process.stdin.pipe(server.stdin);
server.stdout.on('data', (data) => {
  if (fs.existsSync(cut)) left -= data.length;
  if (left > 0) return process.stdout.write(data);
  fs.rmSync(cut);
  process.exit();
});
`;

describe.runIf(requires('faulty-disk', 'program:sshfs', 'program:sshd', 'system-ffmpeg'))('on sshfs', () => {
  const share = host.path('my share');

  beforeAll(() => {
    for (const folder of [share, host.path('backing')]) mkdirSync(folder);
    host.makeVideo('small.mp4', 4);
    const padded = '-c:v libx264 -g 25 -b:v 6M -minrate 6M -maxrate 6M -bufsize 300k -nal-hrd cbr -an';
    host.ffmpeg(...`-i small.mp4 ${padded} backing/in.mkv`.split(' '));
    writeFileSync(host.path('relay.cjs'), RELAY, { mode: 0o755 });
    const options = `reconnect,ssh_command=${host.path('relay.cjs')}`;
    execFileSync('sshfs', ['-o', options, `share:${host.path('backing')}`, share], { stdio: 'ignore' });
    return () => spawnSync('umount', ['--lazy', share]);
  }, LONG_WAIT.timeoutMs);

  it('fails an encode whose input loses its connection, and a retry is whole', {
    timeout: LONG_WAIT.timeoutMs,
  }, async () => {
    writeFileSync(host.path('cut'), '');
    // The quiet log leaves no other evidence, whichever read the cut meets.
    const { out } = await host.reelhost('run --json -- -v quiet -i', 'my share/in.mkv', '-c', 'copy', 'out.mkv');
    const { id, error } = JSON.parse(out);
    const message = expect.stringContaining('cannot read my share/in.mkv: Input/output error');
    expect(error).toMatchObject({ type: 'disk_unavailable', message });
    expect(existsSync(host.path('out.mkv'))).toBe(false);
    expect(await host.reelhost('retry --wait', id)).toMatchObject({ code: 0 });
    expect(await host.differences('backing/in.mkv', 'out.mkv')).toEqual([]);
  });
});
