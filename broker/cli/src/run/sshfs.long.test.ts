/** A real sshfs loses its connection while a read is under way. That read ends the file without any error. */
import { execFileSync, spawnSync } from 'node:child_process';
import { copyFileSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { descendantsOf, requires, until } from '@reelhost/fixtures/harness';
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

// The host starts in a mount namespace of its own, where `dd` drops every error, as that of uutils does at a close.
// It runs on a copy of Node, which a test can remove.
const NODE = host.path('node');
const LAUNCH = 'mount --bind /bin/true /bin/dd && shift && exec "$0" "$@"';
const canRun = requires('faulty-disk', 'program:sshfs', 'program:sshd', 'program:unshare', 'system-ffmpeg');

describe.runIf(canRun)('on sshfs', { timeout: LONG_WAIT.timeoutMs }, () => {
  const share = host.path('my share');

  beforeAll(async () => {
    for (const folder of [share, host.path('backing')]) mkdirSync(folder);
    host.makeVideo('small.mp4', 4);
    const padded = '-c:v libx264 -g 25 -b:v 6M -minrate 6M -maxrate 6M -bufsize 300k -nal-hrd cbr -an';
    host.ffmpeg(...`-i small.mp4 ${padded} backing/in.mkv`.split(' '));
    writeFileSync(host.path('relay.cjs'), RELAY, { mode: 0o755 });
    const options = `reconnect,ssh_command=${host.path('relay.cjs')}`;
    execFileSync('sshfs', ['-o', options, `share:${host.path('backing')}`, share], { stdio: 'ignore' });
    copyFileSync(process.execPath, NODE);
    host.launcher = ['unshare', '--mount', 'sh', '-c', LAUNCH, NODE];
    await host.reelhost('run -- -i small.mp4 -c copy first.mkv');
    return () => spawnSync('umount', ['--lazy', share]);
  }, LONG_WAIT.timeoutMs);

  it('fails an encode whose input loses its connection, and a retry is whole', async () => {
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

  it('fails an encode whose check is killed, because a lost connection would go unnoticed', async () => {
    const run = host.reelhost('run --json -- -re -i', 'my share/in.mkv', '-c', 'copy', 'unchecked.mkv');
    const { pid: up } = JSON.parse(readFileSync(host.path('h/state/up.status.json'), 'utf8'));
    const commandOf = (pid) => spawnSync('cat', [`/proc/${pid}/cmdline`], { encoding: 'utf8' }).stdout;
    const find = (word) => descendantsOf(up).find((pid) => commandOf(pid).includes(word));
    await until(() => find('\0-re\0') !== undefined, LONG_WAIT);
    process.kill(find('closeSync'), 'SIGKILL');
    const message = expect.stringContaining('the check of its sshfs connection did not finish');
    expect(JSON.parse((await run).out).error).toMatchObject({ type: 'disk_unavailable', message });
  });

  it('encodes from a steady mount', async () => {
    expect(await host.reelhost('run -- -i', 'my share/in.mkv', '-c', 'copy', 'steady.mkv')).toMatchObject({ code: 0 });
    expect(await host.differences('backing/in.mkv', 'steady.mkv')).toEqual([]);
  });

  it('encodes from a steady mount after an upgrade has removed the Node of the host', async () => {
    const { pid } = JSON.parse(readFileSync(host.path('h/state/up.status.json'), 'utf8'));
    host.launcher = [];
    rmSync(NODE);
    expect(await host.reelhost('run -- -i', 'my share/in.mkv', '-c', 'copy', 'later.mkv')).toMatchObject({ code: 0 });
    expect(JSON.parse(readFileSync(host.path('h/state/up.status.json'), 'utf8')).pid).toBe(pid);
  });
});
