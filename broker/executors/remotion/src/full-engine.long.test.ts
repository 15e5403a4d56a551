/** What the owner of a host sees when the container engine has less free space than its reserve. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { makeHost, Scope } from '@reelhost/fixtures/harness';
import { BrokerClient } from '@reelhost/sdk';
import { afterEach, expect, it } from 'vitest';
import { describeWithEngine, ENGINE, testImage } from './box/box.test-kit.js';
import { TASK } from './compose.js';

const REASON = "MiB are free on the container engine's disk";

describeWithEngine('a host whose engine has no free space', () => {
  const scope = new Scope();
  afterEach(() => scope.close());

  it('withdraws its offer when its last workspace session ends, and status and doctor say why', async () => {
    const host = await makeHost(scope);
    await host.broker();
    const client = scope.use(await BrokerClient.connect({ socketPath: host.socketPath }));
    await client.openSession({ sessionId: 'without-ops', task: TASK });
    await client.openSession({ sessionId: 'media', task: 'reelbolt.video.compile.v1' });
    const args = ['--engine', ENGINE, '--image', await testImage(), '--disk-reserve-bytes', String(2 ** 50)];
    const executor = await host.executor(args, {}, 'remotion');
    const paths = ['--socket', host.socketPath, '--state-dir', host.stateDir];
    const status = async (): Promise<string> => (await host.command(['status', ...paths])).text;
    expect(await status()).toMatch(/containers: (docker|podman)/);

    await client.closeSession('without-ops');
    const config = join(host.dir, 'config.toml');
    writeFileSync(config, `[[executor]]\nname = "remotion"\nargs = ${JSON.stringify(args)}\n`, { mode: 0o600 });
    const doctor = await host.command(['doctor', '--config', config, ...paths]);
    expect(doctor.text).toMatch(new RegExp(`FAIL +containers .*${REASON}`));
    await executor.event('container.none', { timeoutMs: 60_000 });
    await expect.poll(status, { timeout: 60_000 }).toMatch(new RegExp(`containers: none, .*${REASON}`));
  }, 300_000);
});
