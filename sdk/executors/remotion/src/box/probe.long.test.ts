import Docker from 'dockerode';
import { afterEach, expect, it, vi } from 'vitest';
import { describeWithEngine, openBoxKit } from './box.test-kit.js';

afterEach(() => vi.restoreAllMocks());

describeWithEngine('the probe refuses an engine', () => {
  it.each([
    ['that gives every container a network', 'bridge', /has the network interface eth0/],
    ['on which the control has no network either', 'none', /cannot prove isolation/],
  ])('%s', async (_name, network, reason) => {
    const create = Docker.prototype.createContainer;
    vi.spyOn(Docker.prototype, 'createContainer').mockImplementation(function (request) {
      request._body.HostConfig.NetworkMode = network;
      return create.call(this, request);
    });
    const kit = await openBoxKit();
    await kit.close();
    expect(kit.said[0]).toMatchObject({ container: 'none', containerReason: expect.stringMatching(reason) });
  });
});
