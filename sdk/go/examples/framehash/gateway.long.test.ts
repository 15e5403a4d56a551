/**
 * An engine calls the op of the Go example through a gateway, between ops of the ffmpeg executor in the same session.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { ScriptedGateway } from '../../../../fixtures/e2e/scripted-gateway.js';
import { makeHost, Scope } from '../../../../fixtures/harness/index.js';
import { makeClip } from '../../../../fixtures/media/index.js';
import { startObjectStore } from '../../../../fixtures/object-store/index.js';
import { GO_TIMEOUT_MS, go, hasGo } from '../../toolchain.test-kit.js';

describe.runIf(hasGo)('the Go example', () => {
  const scope = new Scope();
  afterAll(() => scope.close());

  it(
    'hashes frames that the ffmpeg executor took, for an engine behind a gateway',
    async () => {
      const host = await makeHost(scope);
      const program = join(host.dir, 'framehash');
      const built = go('build', '-o', program, './examples/framehash');
      expect(built.status, built.output).toBe(0);
      const store = scope.use(await startObjectStore());
      const clip = join(host.dir, 'clip.mp4');
      await makeClip(clip, { seconds: 3 });
      await store.seed('clip.mp4', await readFile(clip));
      const gateway = scope.use(await ScriptedGateway.start());
      await host.broker();
      await host.executor();
      const env = { ...process.env, TAY_SOCKET_PATH: host.socketPath };
      const framehash = spawn(program, [], { env, stdio: ['ignore', 'ignore', 'pipe'] });
      scope.defer('framehash', async () => {
        framehash.kill('SIGTERM');
        if (framehash.exitCode === null) await once(framehash, 'exit');
      });
      expect(String((await once(framehash.stderr, 'data'))[0])).toContain('connected to the broker');
      host.bridge(gateway.url);

      const job = await gateway.openJob({ jobType: 'video.analyze.extract' });
      const url = store.presign({ method: 'GET', key: 'clip.mp4', expiresSec: 900 });
      const ops: readonly (readonly [string, object])[] = [
        ['stage', { url, path: 'clip.mp4', maxBytes: 10_000_000 }],
        [
          'ffmpeg',
          { argv: ['-y', '-i', 'clip.mp4', '-an', '-vf', 'fps=1,scale=320:-2', '-q:v', '3', 'frame-%02d.jpg'] },
        ],
        ['framehash', { paths: ['frame-01.jpg', 'frame-02.jpg'] }],
      ];
      let last: unknown;
      for (const [op, args] of ops) {
        const { payload } = await gateway.op(job, op, op, args);
        expect(payload, op).toMatchObject({ ok: true });
        last = payload;
      }
      expect(last).toMatchObject({
        result: {
          frames: [{ path: 'frame-01.jpg', hash: expect.stringMatching(/^[0-9a-f]{16}$/) }, { path: 'frame-02.jpg' }],
        },
      });
      const { payload } = await gateway.op(job, 'outside', 'framehash', { paths: ['/etc/passwd'] });
      expect(payload).toMatchObject({ ok: false, error: { code: 'invalid_path' } });
      await gateway.finish(job);
    },
    GO_TIMEOUT_MS,
  );
});
