/** A chunked encode as the step of a script that holds the only unit of the encoder's resource. */
import { renameSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { requires, until } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { ChunkHost, LONG_WAIT, SELDOM } from '../../tests/chunk-host.js';

const REELHOST = fileURLToPath(new URL('../../bin/reelhost.js', import.meta.url));
const withFfmpeg = it.runIf(requires('system-ffmpeg'));
const words = 'run --step encode --chunk 1s -- -i in.mp4 -c:v libx264 {out}'.split(' ');
const host = new ChunkHost(`[resources]
gpu = 1
[[executor]]
name = "ffmpeg"
uses = ["gpu"]
stop_sec = 1
[[task]]
name = "script"
command = ${JSON.stringify([process.execPath, REELHOST, ...words])}
uses = ["gpu"]
idempotent = true
outputs = []
stop_sec = 1
`);
const NONE = 99;
const counts = (): number[] => [0, 1, 2, 3].map((chunk) => host.starts(chunk).length);

async function heldAt(chunk: number, output: string): Promise<string> {
  host.holdFrom(chunk);
  const { out: id } = await host.reelhost(`submit script out=${output}`);
  await host.untilStarted(chunk);
  return id;
}

beforeAll(() => {
  host.keepLedger();
  host.makeVideo('in.mp4', 4);
});
beforeEach(() => writeFileSync(host.path('ledger'), ''));
afterAll(() => host.close());

withFfmpeg('encodes all its chunks during a pause and a drain', async () => {
  const id = await heldAt(0, 'out/a.mp4');
  await host.reelhost('pause');
  host.holdFrom(2);
  await host.untilStarted(2);
  await host.reelhost('stop --drain');
  host.holdFrom(NONE);
  await host.reelhost('stop --drain --wait');
  expect(JSON.parse((await host.reelhost(`jobs ${id} --json`)).out)).toMatchObject({ state: 'done' });
  expect(counts()).toEqual([1, 1, 1, 1]);
  expect(await host.differences('in.mp4', 'out/a.mp4')).toEqual([]);
  await host.reelhost('resume');
});

withFfmpeg('keeps its finished chunks across a kill of the script, a kill of the encoder and a stop', async () => {
  const id = await heldAt(1, 'out/b.mp4');
  host.kill('task script');
  // Two chunks are queued at a time, and either may get the unit first.
  const middle = () => host.starts(1).length + host.starts(2).length;
  await until(() => middle() === 2, LONG_WAIT);
  host.kill('executor');
  await until(() => middle() === 3, LONG_WAIT);
  host.holdFrom(3);
  await host.untilStarted(3);
  await host.reelhost('stop --wait');
  host.holdFrom(NONE);
  expect(await host.reelhost(`submit --wait --after ${id} -- true`)).toMatchObject({ code: 0 });
  expect([counts()[0], middle(), counts()[3]]).toEqual([1, 4, 2]);
  expect(await host.differences('in.mp4', 'out/b.mp4')).toEqual([]);
  expect(host.hidden()).toEqual([]);
});

/** A script whose first attempt starts an encode and fails at the file `quit`. Later attempts ask for another encode. */
async function changing(name: string, flags: string): Promise<string> {
  const step = `'${process.execPath}' '${REELHOST}' run --step encode`;
  const text = `test -e ${name}.quit && exec ${step} -- -i in.mp4 -t 0.1 out/${name}.wav
${step} --chunk 1s -- -i in.mp4 -c:v libx264 out/${name}.mp4 &
while ! test -e ${name}.quit; do sleep 0.1; done; kill $!; exit 1`;
  writeFileSync(host.path(name), text);
  host.holdFrom(1);
  const { out: id } = await host.reelhost(`submit --no-outputs ${flags} -- sh ${name}`);
  await host.untilStarted(1);
  return id;
}

withFfmpeg('leaves no chunks if it is replaced after an interruption', async () => {
  const id = await changing('running', '--retries 1');
  writeFileSync(host.path('running.quit'), '');
  expect(await host.reelhost(`wait ${id}`)).toMatchObject({ code: 0 });
  expect(host.hidden()).toEqual([]);
});

withFfmpeg('leaves no chunks if it is replaced after it has failed', async () => {
  const id = await changing('failed', '--retries 0');
  renameSync(host.path('in.mp4'), host.path('away.mp4'));
  host.holdFrom(NONE);
  await until(async () => (await host.reelhost(`jobs ${id} --json`)).out.includes('chunks are kept'), SELDOM);
  renameSync(host.path('away.mp4'), host.path('in.mp4'));
  writeFileSync(host.path('failed.quit'), '');
  await host.reelhost(`wait ${id}`);
  expect(host.hidden()).toHaveLength(1);
  expect(await host.reelhost(`retry --wait ${id}`)).toMatchObject({ code: 0 });
  expect(host.hidden()).toEqual([]);
});

withFfmpeg('keeps its chunks when its script fails, until that is cancelled', async () => {
  const id = await changing('kept', '--retries 0');
  writeFileSync(host.path('kept.quit'), '');
  await host.reelhost(`submit --wait --after ${id} --run-if failure -- true`);
  expect(host.hidden()).toHaveLength(1);
  expect(await host.reelhost(`cancel ${id}`)).toMatchObject({ code: 0, out: expect.stringContaining('kept chunks') });
  expect(host.hidden()).toEqual([]);
});
