/** Renders as on a large desktop. A preloaded library reports the CPUs, so that programs size their thread pools for them. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { requires, Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, it } from 'vitest';
import { commandLimits } from '../core/command-limits.js';
import { openBoxKit, sh, testDocker } from './box.test-kit.js';

const CPUS = 32;
const LIBRARY = `#define _GNU_SOURCE
#include <sched.h>
#include <unistd.h>
long __sysconf(int name);
long sysconf(int name) { return name == _SC_NPROCESSORS_ONLN || name == _SC_NPROCESSORS_CONF ? ${CPUS} : __sysconf(name); }
int sched_getaffinity(pid_t pid, size_t size, cpu_set_t *set) {
  CPU_ZERO_S(size, set);
  for (int cpu = 0; cpu < ${CPUS}; cpu++) CPU_SET_S(cpu, size, set);
  return 0;
}`;

const scope = new Scope();
afterEach(() => scope.close());

it.runIf(requires('container-engine'))("a command's default process limit follows the engine's CPUs", async () => {
  const kit = scope.use(await openBoxKit({ processes: undefined }));
  const { stdout } = await sh(await kit.open(), 'cat /sys/fs/cgroup/pids.max /sys/fs/cgroup/pids/pids.max');
  expect(Number(stdout)).toBe(256 + 64 * (await testDocker().info()).NCPU);
});

it.runIf(requires('container-engine', 'remotion-image', 'program:cc'))(
  `a render that sees ${CPUS} CPUs fits into their default limits`,
  async () => {
    const library = join(await scope.tempDir('cpus'), 'cpus.so');
    execFileSync('cc', ['-shared', '-fPIC', '-o', library, '-x', 'c', '-'], { input: LIBRARY });
    const limits = commandLimits({}, 'no', { cores: CPUS, memoryBytes: 32 * 1024 ** 3 });
    const image = process.env['REELHOST_TEST_RUNTIME'];
    const kit = scope.use(await openBoxKit({ ...limits, image, workspaceBytes: 1024 ** 3, workspaceFiles: 50_000 }));
    const script = `echo ${readFileSync(library, 'base64')} | base64 -d >/tmp/cpus.so
      export LD_PRELOAD=/tmp/cpus.so
      nproc && node_modules/.bin/remotion render Main out.mp4 --width=1920 --height=1080 --timeout=300000 || exit
      cat /sys/fs/cgroup/pids.events || cat /sys/fs/cgroup/pids/pids.events`;
    const { exitCode, stdout, stderr } = await sh(await kit.open(), script, { timeoutSec: 600 });
    expect(exitCode, stderr).toBe(0);
    expect(stdout).toMatch(new RegExp(`^${CPUS}\n.*Encoded 60/60`, 's'));
    // A render can survive a refused thread, so check the kernel's count of refusals.
    expect(/^max (\d+)$/m.exec(stdout)?.[1]).toBe('0');
  },
);
