/** An encoder that cannot see the CPUs works on, only slower. So its threads are counted, with bare ffmpeg as the reference. */
import { execFileSync } from 'node:child_process';
import { readFileSync, realpathSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { requires, requiresThat, Scope } from '@reelhost/fixtures/harness';
import { afterAll, describe, expect, it } from 'vitest';
import { noSandbox, type Sandbox } from './sandbox.js';
import { MAIN_SANDBOXES, makeSandbox, runWrapped, selectionParts } from './sandbox.test-kit.js';

const scope = new Scope();
afterAll(() => scope.close());
const folder = await scope.tempDir('threads');
const parts = await selectionParts(folder);
const canCount =
  requires('strace') && requiresThat('two-cpus', availableParallelism() > 1 ? undefined : 'use two CPUs');

const ENCODERS = [
  'libx264 -preset ultrafast',
  'libx265 -preset ultrafast',
  'libsvtav1 -preset 10',
  'libvpx-vp9 -row-mt 1 -cpu-used 5',
  'prores_ks',
];

async function encode(ffmpeg: string, encoder: string, sandbox: Sandbox) {
  const program = realpathSync(execFileSync('sh', ['-c', 'command -v "$0"', ffmpeg], { encoding: 'utf8' }).trim());
  const argv = `-nostdin -v warning -f lavfi -i testsrc2=s=512x192:d=0.08 -c:v ${encoder} -f framemd5 -`.split(' ');
  const wrapped = sandbox.wrap({ program, argv, sessionDir: folder, environment: parts.environment });
  const trace = join(folder, 'trace');
  const traced = [
    '-f',
    '--seccomp-bpf',
    '-z',
    '-e',
    'trace=clone,clone3',
    '-o',
    trace,
    wrapped.program,
    ...wrapped.argv,
  ];
  const { exitCode, out, log } = await runWrapped({ ...wrapped, program: 'strace', argv: traced }, folder);
  expect(exitCode, log).toBe(0);
  return {
    threads: readFileSync(trace, 'utf8').match(/CLONE_THREAD/g)?.length,
    // As root, SVT-AV1 1.x asks for real-time priority. The sandbox refuses that on purpose.
    settings: log
      .split('\n')
      .filter((line) => /thread(?! priority)|pool|numa|cores|parallel|cpu cap|asm level/i.test(line)),
    packets: out,
  };
}

// The embedded ffmpeg would prove nothing: it has no SVT-AV1, and Debian's x265 is the one that asks libnuma.
describe.each([
  ['system-ffmpeg', 'ffmpeg'],
  ['current-ffmpeg', process.env['REELHOST_CURRENT_FFMPEG'] ?? ''],
] as const)('%s', (build, ffmpeg) => {
  describe.runIf(canCount && requires(build)).each(ENCODERS)('%s', (encoder) => {
    let bare: Awaited<ReturnType<typeof encode>> | undefined;
    it.for(MAIN_SANDBOXES)('has the same threads and output in %s', async ([name, isThere], { skip }) => {
      skip(!isThere);
      bare ??= await encode(ffmpeg, encoder, noSandbox);
      expect(bare.threads).toBeGreaterThan(1);
      expect(await encode(ffmpeg, encoder, await makeSandbox(name, parts))).toEqual(bare);
    });
  });
});
