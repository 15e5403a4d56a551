import { describe, expect, it } from 'vitest';
import { type ProbeFacts, probeProblem } from './probe-verdict.js';

const expected = {
  user: 10_001,
  memoryBytes: 2 ** 31,
  processes: 256,
  cores: 2,
  workspaceBytes: 2 ** 30,
  workspaceFiles: 50_000,
  allowsUserNamespaces: false,
};
const mounted = (point: string, isWritable = false, type = 'ext4'): ProbeFacts['mounts'][number] => ({
  point,
  type,
  isWritable,
});

/** What a container sees that holds. */
const box: ProbeFacts = {
  uid: 10_001,
  gid: 10_001,
  groups: [10_001],
  status: {
    CapInh: '0000000000000000',
    CapPrm: '0000000000000000',
    CapEff: '0000000000000000',
    CapBnd: '0000000000000000',
    CapAmb: '0000000000000000',
    NoNewPrivs: '1',
    Seccomp: '2',
  },
  mounts: [
    mounted('/'),
    mounted('/proc'),
    mounted('/proc/keys', true),
    mounted('/sys/fs/cgroup'),
    mounted('/run', true, 'tmpfs'),
    mounted('/dev/null', true),
    mounted('/ws', true),
  ],
  interfaces: [{ name: 'lo', isUp: true }],
  routes: ['lo'],
  devices: [],
  memoryBytes: 2 ** 31,
  processes: 256,
  cores: 2,
  workspaceBytes: 2 ** 30,
  workspaceFiles: 50_000,
  writeToRoot: 'EROFS',
  userNamespace: 'refused',
  missing: [],
  listener: { host: '172.17.0.2', port: 40_000 },
  dial: 'ENETUNREACH',
};
const control: ProbeFacts = { ...box, dial: 'connected' };

it('accepts an engine whose containers are isolated and have all limits', () => {
  expect(probeProblem(control, box, expected)).toBeUndefined();
});

it('rejects an engine if the control container cannot reach its own listener', () => {
  for (const dial of ['silence', 'ECONNREFUSED', 'not tried'])
    expect(probeProblem({ ...control, dial }, box, expected)).toMatch(/cannot prove/);
});

it("ignores the inactive tunnel interfaces of Docker Desktop's kernel", () => {
  const tunnels = ['tunl0', 'sit0', 'ip6tnl0', 'gre0'].map((name) => ({ name, isUp: false }));
  expect(probeProblem(control, { ...box, interfaces: [...box.interfaces, ...tunnels] }, expected)).toBeUndefined();
});

describe('refuses an engine where a container', () => {
  it.each<[string, Partial<ProbeFacts>, RegExp]>([
    ['reaches the listener', { dial: 'connected' }, /listener \(connected/],
    ['is refused by a firewall', { dial: 'ECONNREFUSED' }, /listener \(ECONNREFUSED/],
    ['waits for an answer', { dial: 'silence' }, /listener \(silence/],
    ['has a network interface', { interfaces: [{ name: 'eth0', isUp: true }] }, /eth0/],
    ['has an active tunnel', { interfaces: [{ name: 'tunl0', isUp: true }] }, /tunl0/],
    ['cannot list its interfaces', { interfaces: [] }, /cannot prove/],
    ['has a route', { routes: ['lo', 'sit0'] }, /route through sit0/],
    ['runs as root', { uid: 0 }, /user 0:10001/],
    ['belongs to the group of the engine', { groups: [10_001, 999] }, /999/],
    ['has capabilities', { status: { ...box.status, CapBnd: '00000000a80425fb' } }, /CapBnd/],
    ['does not say its capabilities', { status: {} }, /CapInh/],
    ['may gain privileges', { status: { ...box.status, NoNewPrivs: '0' } }, /gain privileges/],
    ['may make any system call', { status: { ...box.status, Seccomp: '0' } }, /seccomp/],
    ['makes a user namespace', { userNamespace: 'made' }, /user namespace/],
    ['writes to the root', { writeToRoot: 'done' }, /root folder/],
    ['finds a folder of the host', { mounts: [mounted('/home')] }, /read \/home/],
    ["finds the engine's socket", { mounts: [mounted('/run/docker.sock', true)] }, /write to \/run\/docker.sock/],
    ["finds the host's /run", { mounts: [mounted('/run', true)] }, /write to \/run/],
    ['may write to the kernel', { mounts: [mounted('/sys', true)] }, /write to \/sys/],
    ['has a disk', { devices: ['vda'] }, /vda/],
    ['has no limit on memory', { memoryBytes: null }, /limit on memory \(none/],
    ['has too many processes', { processes: 4_096 }, /limit on processes/],
    ['has more cores', { cores: 8 }, /CPU cores/],
    ['has a larger workspace', { workspaceBytes: 2 ** 40 }, /workspace's bytes/],
    ['lacks a program', { missing: ['node'] }, /lacks node/],
  ])('%s', (_name, changes, problem) => {
    expect(probeProblem(control, { ...box, ...changes }, expected)).toMatch(problem);
  });
});
