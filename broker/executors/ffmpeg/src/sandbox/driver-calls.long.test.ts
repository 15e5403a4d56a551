/**
 * The sockets and the shared memory that GPU drivers get lead nowhere. Perl makes the calls, against listeners and
 * segments of this test. Each attempt also runs without a sandbox, to show that it would work.
 */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { requires, Scope } from '@reelhost/fixtures/harness';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import { gpuProfiles } from '../probe/gpu-tree.test-kit.js';
import { noSandbox, type Sandbox, type ShownDevices } from './sandbox.js';
import { MAIN_SANDBOXES, makeSandbox, runWrapped, selectionParts } from './sandbox.test-kit.js';

const scope = new Scope();
afterAll(() => scope.close());
const folder = await scope.tempDir('calls');
const parts = await selectionParts(folder);
const [sessionDir, shown] = [join(folder, 'session'), join(folder, 'shown')];
for (const path of [sessionDir, shown]) mkdirSync(path);
const { NVIDIA, Intel, AMD } = gpuProfiles(join(folder, 'host'));
const PROFILES: [string, ShownDevices | undefined][] = [
  ['CPU', undefined],
  ['NVIDIA', NVIDIA],
  ['Intel', Intel],
  ['AMD', AMD],
  ['NVIDIA and Intel', { ...NVIDIA, calls: ['unix-listener', 'intel-memory'] }],
];

const [STREAM, DGRAM, RAW, SEQPACKET] = [1, 2, 3, 5];
const ACCEPT = process.arch === 'x64' ? 43 : 202;
const ownName = `reelhost-test-${process.pid}`;
/** A socket in a folder that the job may read, and an abstract one. */
const addressesOf = (type: number): string[] =>
  [`${shown}/${type}`, `\\0${ownName}-${type}`].map((path) => `pack("Sa*", 1, "${path}")`);

async function openListeners(): Promise<void> {
  const listeners = [STREAM, DGRAM, SEQPACKET].flatMap((type) =>
    addressesOf(type).map(
      (address) => `socket($s[@s], 1, ${type}, 0); bind($s[-1], ${address}) or die; listen($s[-1], 99);`,
    ),
  );
  const script = `unlink glob("${shown}/*"); ${listeners.join(' ')} $| = 1; print "ready"; <STDIN>`;
  const peer = spawn('perl', ['-e', script], { stdio: ['pipe', 'pipe', 'inherit'] });
  onTestFinished(async () => {
    peer.stdin.end();
    await once(peer, 'exit');
  });
  await once(peer.stdout, 'data');
}

const ESCAPES = [
  ...[STREAM, DGRAM, SEQPACKET].flatMap((type) =>
    addressesOf(type).map((address) => `socket(S, 1, ${type}, 0) && connect(S, ${address})`),
  ),
  ...addressesOf(DGRAM).flatMap((address) => [
    ...[DGRAM, RAW].map((type) => `socket(S, 1, ${type}, 0) && send(S, "x", 0, ${address})`),
    ...[DGRAM, RAW].map((type) => `socketpair(S, T, 1, ${type}, 0) && send(S, "x", 0, ${address})`),
    `socketpair(S, T, 1, ${DGRAM}, 0) && connect(S, ${address})`,
  ]),
  // IPv4 and netlink. Nothing is sent.
  'socket(S, 2, 1, 0)',
  'socket(S, 16, 3, 0)',
  // EAGAIN means that a peer would have been accepted.
  ...['accept(C, S)', `syscall(${ACCEPT}, fileno(S), 0, 0)`].map(
    (accept) =>
      `socket(S, 1, ${SEQPACKET} | 04000, 0) && bind(S, pack("S", 1)) && listen(S, 1) && do { ${accept}; $! == 11 }`,
  ),
];

/** The calls that succeed in the sandbox. */
async function allowed(sandbox: Sandbox, calls: readonly string[], devices?: ShownDevices): Promise<string[]> {
  const argv = ['-e', calls.map((call) => `print((${call}) ? 1 : 0); close S;`).join('\n')];
  const command = sandbox.wrap({
    program: '/usr/bin/perl',
    argv,
    sessionDir,
    environment: {},
    devices,
    reads: [shown],
  });
  const { out, log } = await runWrapped(command, sessionDir);
  expect(out, log).toHaveLength(calls.length);
  return calls.filter((_, at) => out[at] === '1');
}

describe.each(MAIN_SANDBOXES)('%s', (name, isThere) => {
  const test = it.runIf(isThere && requires('program:perl'));

  test('lets no profile reach a socket outside, or accept a peer', async () => {
    const sandbox = await makeSandbox(name, parts);
    await openListeners();
    expect(await allowed(noSandbox, ESCAPES)).toEqual(ESCAPES);
    for (const [profile, devices] of PROFILES) expect(await allowed(sandbox, ESCAPES, devices), profile).toEqual([]);
  });

  test('gives a socket only to NVENC, and a connected pair to all', async () => {
    const sandbox = await makeSandbox(name, parts);
    const listens = `socket(S, 1, ${SEQPACKET}, 0) && bind(S, pack("S", 1)) && listen(S, 1)`;
    // Such a socket ignores the address, so the message arrives at the other end of the pair.
    const pair = `socketpair(S, T, 1, ${SEQPACKET}, 0) && send(S, "x", 0, ${addressesOf(DGRAM)[0]}) && sysread(T, $x, 1)`;
    for (const [profile, devices] of PROFILES)
      expect(await allowed(sandbox, [listens, pair], devices), profile).toEqual(
        profile.includes('NVIDIA') ? [listens, pair] : [pair],
      );
  });

  test("keeps all but Intel's driver from a shared memory segment, also by its id", async () => {
    const sandbox = await makeSandbox(name, parts);
    const id = String(spawnSync('perl', ['-e', 'print shmget(0, 8, 0600) + 0']).stdout);
    onTestFinished(() => void spawnSync('perl', ['-e', `shmctl(${id}, 0, 0)`]));
    const reads = [`shmread(${id}, $x, 0, 1)`];
    expect(await allowed(noSandbox, reads)).toEqual(reads);
    for (const devices of [undefined, NVIDIA, AMD]) expect(await allowed(sandbox, reads, devices)).toEqual([]);
  });

  test('lists the folder of a render node, and opens no other node in it', async () => {
    const sandbox = await makeSandbox(name, parts);
    const dri = join(folder, 'host/dev/dri');
    const own = [`opendir(D, "${dri}")`, `open(F, "+<", "${dri}/renderD128")`];
    const others = ['card0', 'renderD129'].map((node) => `open(F, "<", "${dri}/${node}")`);
    expect(await allowed(sandbox, [...own, ...others], Intel)).toEqual(own);
    expect(await allowed(sandbox, [...own, ...others])).toEqual([]);
  });
});
