/** What a failed op and `doctor` make of an encoder's trials. A script plays ffmpeg, and a variable the sandbox. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeEach, expect, it, vi } from 'vitest';
import { checkGpu } from '../gpu-checks.js';
import { openMediaKit } from '../media-session.test-kit.js';
import { noSandbox, type Sandbox } from '../sandbox/sandbox.js';
import { withAdditions } from '../sandbox/wrapped-sandbox.js';

// VideoToolbox needs no node, so the real choice of devices only has to believe in a Mac.
vi.mock('./gpu-devices.js', async (original) => {
  const real = await original<typeof import('./gpu-devices.js')>();
  const gpuDevices: typeof real.gpuDevices = (kind, chosen) => {
    const platform = vi.spyOn(process, 'platform', 'get').mockReturnValue('darwin');
    try {
      return real.gpuDevices(kind, chosen, '/nonexistent');
    } finally {
      platform.mockRestore();
    }
  };
  return { gpuDevices };
});

const kit = await openMediaKit(process.env, 'off');
afterAll(() => kit.close());
afterEach(() => vi.restoreAllMocks().unstubAllEnvs());
const [ffmpeg, bareRuns] = [join(kit.folder, 'ffmpeg'), join(kit.folder, 'bare-runs')];
beforeEach(() => writeFileSync(bareRuns, ''));

const ENCODER = 'h264_videotoolbox';
const FAIL = `{ echo '[${ENCODER} @ 0x1] /Users/ann/lib/vt.dylib: cannot create a session' >&2; exit 1; }`;
const sandbox: Sandbox = {
  ...noSandbox,
  name: 'sandbox-exec',
  wrap: (command) => noSandbox.wrap({ ...command, environment: { ...command.environment, INSIDE: '1' } }),
};

function hostWith(script: string) {
  writeFileSync(ffmpeg, `#!/bin/sh\n[ "$INSIDE" ] || echo "$*" >> ${bareRuns}\n${script}\n`, { mode: 0o755 });
  const { programs, capabilities } = kit.services;
  return {
    sandbox,
    programs: { ...programs, ffmpeg },
    capabilities: { ...capabilities, encoders: ['libx264', ENCODER] },
    gpu: { for: 'all', device: undefined } as const,
  };
}

async function failedOp(script: string) {
  const session = await kit.session();
  const line = `-f lavfi -i testsrc=d=1 -metadata title=private -c:v ${ENCODER} out.mp4`;
  return await session.ffmpeg(line, { services: hostWith(script) });
}

function doctor(script: string, who: 'local' | 'off' = 'local') {
  const rest = { environment: {}, home: kit.folder, unusableSandboxes: [], unusableEncoders: [] };
  return checkGpu({ ...hostWith(script), ...rest }, { for: who, device: undefined }, kit.services.nextMarker);
}

it("a gateway's op keeps its exit code and names the sandbox, and none of its words run outside", async () => {
  const result = await failedOp(`[ -z "$INSIDE" ] || ${FAIL}`);
  const last = String(result['stderrTail']).trim().split('\n').at(-1);
  expect(result['exitCode']).toBe(1);
  expect(last).toMatch(
    /^reelhost: the sandbox \(sandbox-exec\) blocks h264_v.*"vt.dylib: cannot create a session"; use libx264/,
  );
  expect(readFileSync(bareRuns, 'utf8')).toMatch(/^[^\n]* -i color=[^\n]* -f null -\n$/);
  expect(readFileSync(bareRuns, 'utf8')).not.toMatch(/private|testsrc/);
});

it('the trial without the sandbox gets what a bypassed wrapper adds', async () => {
  const host = hostWith(`[ "$DRIVER" ] && [ -z "$INSIDE" ] || ${FAIL}`);
  const wrapper = { path: '/bin/wrapper', program: ffmpeg, argv: [], variables: { DRIVER: 'iHD' } };
  const services = { ...host, sandbox: withAdditions(sandbox, [wrapper]) };
  const session = await kit.session();
  const result = await session.ffmpeg(`-f lavfi -i testsrc=d=1 -c:v ${ENCODER} out.mp4`, { services });
  expect(result['stderrTail']).toContain('the sandbox (sandbox-exec) blocks');
});

it.each([
  ['only the job fails', `case "$*" in *private*) ${FAIL};; esac`],
  ['the encoder fails everywhere', FAIL],
  ['the encoder works after its first use', `[ -s ${bareRuns} ] || ${FAIL}; case "$*" in *private*) exit 1;; esac`],
])('the sandbox is not blamed if %s', async (_, script) => {
  const result = await failedOp(script);
  expect(result).toMatchObject({ exitCode: 1, stderrTail: expect.not.stringContaining('sandbox') });
});

it('doctor tries the GPU of a Mac, unless it is switched off', async () => {
  expect(await doctor('')).toMatchObject([{ code: 'gpu', state: 'pass', message: expect.stringContaining(ENCODER) }]);
  expect(await doctor(FAIL)).toMatchObject([
    { code: 'gpu', state: 'skip' },
    { code: 'gpu_driver', state: 'skip', message: expect.stringContaining('cannot create a session') },
  ]);
  expect(await doctor('', 'off')).toMatchObject([{ code: 'gpu', state: 'skip' }]);
});

it('doctor gives a trial the variables that a job gets, and says where only --unchecked works', async () => {
  vi.stubEnv('LIBVA_DRIVER_NAME', 'iHD').stubEnv('LIBVA_DRIVERS_PATH', '/opt/dri');
  expect(await doctor(`[ "$LIBVA_DRIVER_NAME" = iHD ] || ${FAIL}`)).toMatchObject([{ code: 'gpu', state: 'pass' }]);
  expect(await doctor(`[ "$LIBVA_DRIVERS_PATH" ] || ${FAIL}`)).toMatchObject([
    { code: 'gpu', state: 'skip' },
    { code: 'gpu_driver', state: 'warn', fix: expect.stringContaining('only "reelhost run --unchecked"') },
  ]);
});
