import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { startOwnEngine } from '@reelhost/fixtures/engines';
import { requires, Scope } from '@reelhost/fixtures/harness';
import Docker from 'dockerode';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { type BoxKit, openBoxKit, sh, testDocker, testImage } from './box.test-kit.js';

const scope = new Scope();
afterEach(() => {
  vi.restoreAllMocks();
  return scope.close();
});

async function openOn(engine: string): Promise<BoxKit> {
  return scope.use(await openBoxKit({ engine, image: await testImage(testDocker(engine)) }));
}

describe.runIf(requires('container-engine', 'root'))("Docker's default seccomp profile", () => {
  it('may be unconfined: every container then has the built-in filter, and the probe verifies it', async () => {
    const engine = await startOwnEngine(scope, { 'seccomp-profile': 'unconfined' });
    const create = Docker.prototype.createContainer;
    const created = vi.spyOn(Docker.prototype, 'createContainer');
    const kit = await openOn(engine);
    expect(kit.said).toMatchObject([{ container: 'docker' }]);
    expect((await sh(await kit.open(), 'cat /proc/self/status')).stdout).toMatch(/^Seccomp:\t2$/m);
    const requests = created.mock.calls.map(
      ([{ _body }]) => `${_body.Labels['reelhost.kind']} ${_body.HostConfig.SecurityOpt}`,
    );
    expect([...new Set(requests)]).toEqual(
      ['probe', 'workspace', 'command'].map((kind) => `${kind} no-new-privileges,seccomp=builtin`),
    );

    // As an engine that accepts the option and ignores it.
    created.mockImplementation(function (request) {
      request._body.HostConfig.SecurityOpt = ['no-new-privileges'];
      return create.call(this, request);
    });
    expect((await openOn(engine)).said).toEqual([
      { container: 'none', containerReason: expect.stringContaining('seccomp is off') },
    ]);
  });

  it("stays in force if it is the owner's own", async () => {
    const profile = join(await scope.tempDir('profile'), 'own.json');
    // The built-in profile allows mknod.
    const syscalls = [{ names: ['unshare', 'mknod', 'mknodat'], action: 'SCMP_ACT_ERRNO' }];
    writeFileSync(profile, JSON.stringify({ defaultAction: 'SCMP_ACT_ALLOW', syscalls }));
    const kit = await openOn(await startOwnEngine(scope, { 'seccomp-profile': profile }));
    expect((await sh(await kit.open(), 'mkfifo pipe')).stderr).toContain('Operation not permitted');
  });
});
