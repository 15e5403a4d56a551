import Docker from 'dockerode';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { describeWithEngine, openBoxKit } from './box.test-kit.js';
import { ManualSleep } from './manual-sleep.test-kit.js';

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

describeWithEngine('a failed probe', () => {
  it('is repeated after 15 s, and the delay doubles up to five minutes', async () => {
    const broken = vi.spyOn(Docker.prototype, 'createVolume').mockRejectedValue(new Error('broken'));
    const timer = new ManualSleep();
    const kit = await openBoxKit({ sleep: timer.sleep });
    onTestFinished(kit.close);
    for (let retry = 0; retry < 6; retry += 1) await timer.advance();
    expect(timer.delaysMs).toEqual([15_000, 30_000, 60_000, 120_000, 240_000, 300_000, 300_000]);
    broken.mockRestore();
    await timer.advance();
    expect(kit.said).toMatchObject([{ containerReason: 'broken' }, { runtimeImageDigest: expect.any(String) }]);
  });
});
