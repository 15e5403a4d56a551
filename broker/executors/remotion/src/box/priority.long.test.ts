import { readOptions, SESSION_OPTIONS } from '@reelhost/session-ops/options';
import Docker from 'dockerode';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { boxOptions } from '../compose.js';
import { OPTIONS } from '../options.js';
import { describeWithEngine, openBoxKit, sh, testDocker } from './box.test-kit.js';

afterEach(() => vi.restoreAllMocks());

describeWithEngine('--priority lowest on an engine that reports to be rootless under systemd', () => {
  it("puts a command's container into the top slice, but not the volume container or the probe", async () => {
    const info = await testDocker().info();
    vi.spyOn(Docker.prototype, 'info').mockResolvedValue({
      ...info,
      CgroupDriver: 'systemd',
      CgroupVersion: '2',
      SecurityOptions: [...info.SecurityOptions, 'name=rootless'],
    });
    const requests = new Set<string>();
    const create = Docker.prototype.createContainer;
    vi.spyOn(Docker.prototype, 'createContainer').mockImplementation(function (request) {
      const { Labels, HostConfig } = request._body;
      requests.add(`${Labels['reelhost.kind']}: ${HostConfig.CgroupParent ?? 'default'}`);
      // The tests' engine is rootful, and must keep its containers in its own control group.
      HostConfig.CgroupParent = undefined;
      return create.call(this, request);
    });
    const { priority } = boxOptions(readOptions({ ...SESSION_OPTIONS, ...OPTIONS }, ['--priority', 'lowest']));
    const kit = await openBoxKit({ priority });
    onTestFinished(() => kit.close());
    expect((await sh(await kit.open(), 'echo ran')).stdout).toBe('ran\n');
    expect([...requests]).toEqual(['probe: default', 'workspace: default', 'command: -.slice']);
  });
});
