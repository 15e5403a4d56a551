import { chmod, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ownerMarker } from '@reelhost/session-ops/process/marker';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { hardwareEncoders, parseEncoders, parseFilters } from '../core/feature-lists.js';
import { noSandbox } from '../sandbox/sandbox.js';
import { installHint } from './advice.js';
import { probeCapabilities } from './capabilities.js';
import { findPrograms, ProgramsMissing } from './programs.js';

vi.mock('./gpu-devices.js', () => ({ gpuDevices: () => ({ nodes: [], reads: [], links: [] }) }));

let folder: string;
const owner = ownerMarker();
let runs = 0;
const nextMarker = (): string => {
  runs += 1;
  return `${owner}${runs}`;
};
beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'reelhost-probe-'));
});
afterAll(() => rm(folder, { recursive: true, force: true }));

async function program(name: string, script: string): Promise<string> {
  const path = join(folder, name);
  await writeFile(path, `#!/bin/sh\n${script}\n`);
  await chmod(path, 0o755);
  return path;
}
const ask = (ffmpeg: string, timeoutMs = 700) =>
  probeCapabilities({
    ffmpeg,
    sandbox: noSandbox,
    environment: { PATH: '/usr/bin:/bin' },
    folder,
    nextMarker,
    gpu: { for: 'off', device: undefined },
    timeoutMs,
  });

describe('the programs of this computer', () => {
  it('are found as they are named, with their version', async () => {
    const found = await findPrograms({ variables: process.env, nextMarker });
    expect(found.ffmpeg).toMatch(/^\//);
    expect(found.version).not.toBe('unknown');
  });

  it('are reported as missing, with the install command of the platform', async () => {
    const search = findPrograms({ variables: { PATH: folder }, nextMarker });
    await expect(search).rejects.toBeInstanceOf(ProgramsMissing);
    await expect(search).rejects.toThrow(installHint());
    expect(installHint('darwin')).toContain('brew install ffmpeg');
  });

  it('are refused if they are old and were not named, are another program, or cannot run', async () => {
    const old = await program('ffmpeg', 'echo "ffmpeg version 4.2.7 Copyright"');
    await program('ffprobe', 'echo "ffprobe version 4.2.7 Copyright"');
    await expect(findPrograms({ variables: { PATH: folder }, nextMarker })).rejects.toThrow('older than 4.4');
    const named = await findPrograms({ ffmpeg: old, variables: { PATH: folder }, nextMarker });
    expect(named.warnings).toEqual([expect.stringContaining('fit for development only')]);
    const other = await program('other', 'echo hello');
    await expect(findPrograms({ ffmpeg: other, variables: { PATH: folder }, nextMarker })).rejects.toThrow(
      'does not identify itself as ffmpeg',
    );
    await expect(findPrograms({ ffmpeg: join(folder, 'none'), variables: {}, nextMarker })).rejects.toThrow(
      'it does not exist',
    );
  });
});

describe('the capabilities of an ffmpeg', () => {
  it('are what it lists', async () => {
    const found = await ask(process.env['REELHOST_FFMPEG'] ?? '', 10_000);
    expect(found.decoders).toEqual(expect.arrayContaining(['h264', 'dca', 'dts']));
    expect(found.encoders).toContain('libx264');
    expect(found.filters).toContain('drawtext');
    expect(found.filters.length).toBeGreaterThan(200);
  });

  it('are empty when it hangs, floods or crashes', async () => {
    const nothing = { encoders: [], decoders: [], filters: [], brokenFilters: [], hardwareEncoders: [] };
    for (const script of ['sleep 600', 'exec yes " V..... libx264 flood"', 'kill -SEGV $$', 'exit 3']) {
      expect(await ask(await program('bad', script)), script).toEqual(nothing);
    }
    expect(await ask(join(folder, 'missing'))).toEqual(nothing);
  });

  it('leave out a hardware encoder that fails its trial, with the reason', async () => {
    const script = `case "$*" in *-encoders) echo ' V..... h264_nvenc NVIDIA';; *nvenc*) echo 'cuInit(0) failed' >&2; exit 1;; esac`;
    const note = vi.fn();
    const gpu = { for: 'local', device: undefined } as const;
    const ffmpeg = await program('gpu', script);
    const found = await probeCapabilities({
      ffmpeg,
      sandbox: noSandbox,
      environment: {},
      folder,
      nextMarker,
      gpu,
      note,
    });
    expect(found.hardwareEncoders).toEqual([]);
    expect(note.mock.calls).toEqual([['h264_nvenc', 'cuInit(0) failed']]);
  });

  it('are read from its tables', () => {
    const encoders =
      ' V....D libx264              libx264 H.264\n V..... h264_nvenc           NVIDIA\n A....D aac                  AAC\n ------\n V..... = Video\n';
    expect(parseEncoders(encoders)).toEqual(['libx264', 'h264_nvenc', 'aac']);
    expect(hardwareEncoders(parseEncoders(encoders))).toEqual(['h264_nvenc']);
    const filters =
      ' ... abench            A->A       Benchmark\n TSC overlay           VV->V      Overlay\n .. scdet             V->V       Detect\n  | = Source or sink filter\n';
    expect(parseFilters(filters)).toEqual(['abench', 'overlay', 'scdet']);
  });
});
