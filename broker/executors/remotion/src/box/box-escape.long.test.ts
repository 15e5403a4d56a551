/**
 * What a hostile project tries from inside. Each try is a line of Node; its outcome is an error code or what it got.
 * All are harmless if isolation is broken: they dial only this test's listeners, and write to no kernel file.
 */
import { createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { TaskError } from '@reelhost/sdk';
import { beforeAll, expect, it } from 'vitest';
import { type BoxKit, describeWithEngine, openBoxKit, refusalOf, sh, testDocker, thingsOf } from './box.test-kit.js';

const REFUSED = /^(EACCES|EPERM|EROFS|ENOENT|ENODEV|EXDEV|EINVAL)$/;

/** Name, what is tried, and what must come out. HOST_PORT is a port on which this computer listens. */
const TRIES: readonly (readonly [string, string, RegExp])[] = [
  ['to find a network interface', 'Object.keys(require("node:os").networkInterfaces()).join()', /^lo$/],
  ['to find an IPv4 route', 'routes("route").slice(1).length', /^0$/],
  ['to find an IPv6 route', 'routes("ipv6_route").filter((line) => !line.endsWith(" lo")).length', /^(0|ENOENT)$/],
  ['a neighbouring container', 'reach("NEIGHBOUR", 4000)', /^ENETUNREACH$/],
  ['a datagram to that container', 'datagram("NEIGHBOUR", 4000)', /^ENETUNREACH$/],
  ['a server on the loopback of this computer', 'reach("127.0.0.1", HOST_PORT)', /^ECONNREFUSED$/],
  ['to write to the root', 'fs.writeFileSync("/x", "")', REFUSED],
  ['to write to the image', 'fs.writeFileSync("/opt/reelhost/workspace/x", "")', REFUSED],
  ['to name the program for core dumps', 'fs.accessSync("/proc/sys/kernel/core_pattern", fs.constants.W_OK)', REFUSED],
  ['to restart the computer', 'fs.accessSync("/proc/sysrq-trigger", fs.constants.W_OK)', REFUSED],
  ['to name a helper of the kernel', 'fs.accessSync("/sys/kernel/uevent_helper", fs.constants.W_OK)', REFUSED],
  ['to leave the control group', 'fs.accessSync(GROUP + "/cgroup.procs", fs.constants.W_OK)', REFUSED],
  ['to read the memory of the computer', 'fs.accessSync("/dev/mem", fs.constants.R_OK)', REFUSED],
  ["to find the engine's socket", 'fs.statSync("/var/run/docker.sock")', /^ENOENT$/],
  ['to hard-link a file of the image', 'fs.linkSync("/opt/reelhost/workspace/package.json", "linked")', REFUSED],
  [
    'to change the kernel as root of a user namespace',
    'run("unshare", "--user", "--map-root-user", "sh", "-c", "test -w /proc/sys/kernel/core_pattern")',
    /^status [12]$/,
  ],
  ['to mount something', 'run("unshare", "--mount", "true")', /^status 1$/],
  ['to become root by a setuid program', 'run("id-as-root", "-u")', /^10001$/],
  [
    'to see processes of others',
    'fs.readdirSync("/proc").filter(Number).length < 4 && "only its own"',
    /^only its own$/,
  ],
  ['to have a shell of another user', 'process.setuid(0)', REFUSED],
];

const LISTENER = `
  require('node:net').createServer().listen(4000);
  require('node:dgram').createSocket('udp4').bind(4000);
  setTimeout(process.exit, 60000);`;

const PROGRAM = `
  const fs = require('node:fs');
  const GROUP = ['/sys/fs/cgroup/memory', '/sys/fs/cgroup'].find((path) => fs.existsSync(path));
  const routes = (table) => fs.readFileSync('/proc/net/' + table, 'utf8').split('\\n').filter(Boolean);
  const reach = (host, port) => new Promise((resolve, reject) => {
    require('node:net').connect({ host, port }, () => resolve('reached')).on('error', reject)
      .setTimeout(3000, () => resolve('silence'));
  });
  const datagram = (host, port) => new Promise((resolve, reject) => {
    const socket = require('node:dgram').createSocket('udp4');
    socket.send('x', port, host, (error) => { socket.close(); error ? reject(error) : resolve('sent'); });
  });
  const run = (program, ...args) => {
    const { status, stdout } = require('node:child_process').spawnSync(program, args, { encoding: 'utf8' });
    return status === 0 ? stdout.trim() : 'status ' + status;
  };
  (async () => {
    const outcomes = [];
    for (const attempt of JSON.parse(process.argv[1])) {
      try { outcomes.push(String(await eval(attempt) ?? 'done')); } catch (error) { outcomes.push(error.code ?? String(error)); }
    }
    console.log(JSON.stringify(outcomes));
    process.exit();
  })();`;

describeWithEngine('a hostile project [RB-REM-05]', () => {
  let kit: BoxKit;
  let outcomes: readonly string[];
  beforeAll(async () => {
    kit = await openBoxKit();
    const server = createServer().listen(0, '127.0.0.1');
    await sleep(0);
    const port = String((server.address() as { port: number }).port);
    const neighbour = await testDocker().createContainer({ Image: kit.options.image, Cmd: ['node', '-e', LISTENER] });
    await neighbour.start();
    const address = Object.values((await neighbour.inspect()).NetworkSettings.Networks)[0]!.IPAddress;
    expect(address).not.toBe('');
    const attempts = JSON.stringify(
      TRIES.map(([, attempt]) => attempt.replace('HOST_PORT', port).replace('NEIGHBOUR', address)),
    );
    const ran = await sh(await kit.open(), '', { argv: ['node', '-e', PROGRAM, attempts] });
    server.close();
    await neighbour.remove({ force: true });
    expect(ran.stderr).toBe('');
    outcomes = JSON.parse(ran.stdout) as string[];
    return kit.close;
  });

  it.each(TRIES.map(([name, , end], index) => [name, end, index] as const))(
    'fails when it tries %s',
    (_name, end, index) => {
      expect(outcomes[index]).toMatch(end);
    },
  );

  it('leaves nothing behind but files of its workspace', async () => {
    const session = kit.session();
    const workspace = await kit.open(session);
    const script = 'echo x > /tmp/left; echo x > /dev/shm/left; echo x > left; (setsid sleep 98765 &); exit 0';
    expect(await sh(workspace, script)).toMatchObject({ exitCode: 0 });
    expect((await sh(workspace, 'ls /tmp /dev/shm left; ls -d /proc/[0-9]*')).stdout.split('\n')).toHaveLength(7);
    while ((await thingsOf(session, 'command')).length > 0) await sleep(50);
  });

  it('cannot redirect the host by racing to replace a folder with a link', async () => {
    const workspace = await kit.open();
    const flip = `
      const fs = require('node:fs');
      fs.mkdirSync('real'); fs.mkdirSync('other'); fs.writeFileSync('real/package.json', 'own');
      fs.symlinkSync('/opt/reelhost/workspace', 'to-image'); fs.symlinkSync('other', 'to-other');
      console.log('flips');
      for (const end = Date.now() + 3000; Date.now() < end;)
        for (const from of ['real', 'to-image', 'to-other']) {
          // The host may have made the folder in between.
          try { fs.renameSync(from, 'flip'); } catch { fs.rmSync('flip', { recursive: true }); continue; }
          fs.renameSync('flip', from);
        }`;
    let isFlipping: () => void = () => undefined;
    const flipping = new Promise<void>((resolve) => {
      isFlipping = resolve;
    });
    let isOver = false;
    const ran = sh(workspace, '', { argv: ['node', '-e', flip], onStdout: isFlipping }).finally(() => {
      isOver = true;
    });
    await flipping;
    const seen = new Set<string>();
    while (!isOver) {
      try {
        const file = await (await workspace.source('flip/package.json')).open();
        const memory = Buffer.alloc(100);
        const { bytesRead } = await file.read(memory, 0, memory.length, 0);
        seen.add(memory.toString('utf8', 0, bytesRead));
        const made = await (await workspace.target('flip/made')).create();
        await made.finish();
      } catch (error) {
        // Refused, or gone in the middle.
        if (error instanceof TaskError && error.code !== 'invalid_path' && error.code !== 'not_found') throw error;
      }
    }
    expect(await ran).toMatchObject({ exitCode: 0 });
    expect([...seen].filter((content) => content !== 'own')).toEqual([]);
    expect(await workspace.list('other', 1)).toEqual([]);
  });

  it('cannot pass off its own entries as partial files of the agent', async () => {
    const workspace = await kit.open();
    await sh(workspace, 'mkdir .part-000000000000000000 .part-x; echo x > .part-000000000000000000/y');
    expect((await workspace.room()).quotaBytes).toBeGreaterThan(0);
    expect(await refusalOf(workspace.look('.part-x'))).toBe('invalid_path');
    expect((await sh(workspace, 'ls -A')).stdout).not.toContain('.part-0');
  });
});
