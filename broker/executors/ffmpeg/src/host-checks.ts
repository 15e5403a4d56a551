/**
 * Checks for `reelhost doctor` which ffmpeg this executor would run and which sandbox it would choose, with the
 * executor's own search and self-test. The checks use a private temporary folder, which they remove.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { isAbsolute, join } from 'node:path';
import { type CheckResult, fail, pass, skip, warn } from '@reelhost/daemon/host/host-check';
import { isWsl } from '@reelhost/daemon/platform/wsl';
import { ExecutorUnusable } from '@reelhost/session-ops/executor-unusable';
import { type OptionValues, readOptions, SESSION_OPTIONS, UsageError } from '@reelhost/session-ops/options';
import { markerSequence, ownerMarker } from '@reelhost/session-ops/process/marker';
import { checkGpu } from './gpu-checks.js';
import { OPTIONS } from './options.js';
import { installHint, sandboxAdvice } from './probe/advice.js';
import { brokenFilterText, type Capabilities } from './probe/capabilities.js';
import type { ProgramSearch, Programs } from './probe/programs.js';
import type { Sandbox, SandboxName } from './sandbox/sandbox.js';
import { openToolchain, sandboxFix, sandboxReasons, type Toolchain } from './toolchain.js';

type Variables = Readonly<Record<string, string | undefined>>;

/** The encoders, decoders and filters that some builds of ffmpeg leave out, each with the feature that needs it. */
const NEEDED: Readonly<Record<'encoders' | 'decoders' | 'filters', Readonly<Record<string, string>>>> = {
  encoders: {
    libx264: 'the MP4 presets and most gateway jobs',
    libx265: 'archive-h265',
    prores_ks: 'edit-proxy',
    aac: 'MP4 audio',
  },
  decoders: { h264: 'most videos', hevc: 'videos from phones' },
  filters: { drawtext: 'text overlays', subtitles: 'burnt-in subtitles', zscale: 'HDR and log footage' },
};

/** Checks the ffmpeg, sandbox and GPU that the executor would use with these environment variables and arguments. */
export async function checkHost(variables: Variables, args: readonly string[] = []): Promise<CheckResult[]> {
  const options = optionsOf(args, variables);
  const gpuSettings = { for: options?.gpu ?? 'off', device: options?.['gpu-device'] };
  try {
    const [report, gpu] = await withToolchain(
      { variables, ffmpeg: locatable(options?.ffmpeg), ffprobe: locatable(options?.ffprobe) },
      async (toolchain, nextMarker) =>
        [reportOf(toolchain), await checkGpu(toolchain, gpuSettings, nextMarker)] as const,
    );
    const { version, warnings } = report.programs;
    const [warning] = warnings;
    const program =
      warning === undefined ? pass('ffmpeg', `ffmpeg ${version}`) : warn('ffmpeg', warning, 'install a newer one');
    const lists = (['encoders', 'decoders', 'filters'] as const).map((kind) =>
      listCheck(kind, report.capabilities[kind]),
    );
    const broken = report.capabilities.brokenFilters.map((name) =>
      warn(
        name,
        `${brokenFilterText(version, name)}; a gateway's ops with it are refused`,
        'install ffmpeg 8.1 or newer',
      ),
    );
    const sandbox = sandboxCheck(report, options?.sandbox ?? variables['REELHOST_SANDBOX'] ?? 'auto');
    return [program, ...lists, ...broken, sandbox, ...windowsDriveChecks(report), ...gpu];
  } catch (error) {
    if (!(error instanceof ExecutorUnusable)) throw error;
    return [fail('ffmpeg', error.message, null), skip('sandbox', 'cannot be tried without a usable ffmpeg')];
  }
}

/** Parses the executor's arguments. Returns undefined for bad ones, because the configuration check reports those. */
function optionsOf(args: readonly string[], variables: Variables): OptionValues<typeof OPTIONS> | undefined {
  try {
    const options = readOptions({ ...SESSION_OPTIONS, ...OPTIONS }, args, variables);
    if (typeof options === 'object') return options;
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
  }
  return undefined;
}

/** Drops a relative path, because it depends on the folder in which the executor starts, which is not known here. */
function locatable(program: string | undefined): string | undefined {
  return program?.includes('/') && !isAbsolute(program) ? undefined : program;
}

function listCheck(kind: keyof typeof NEEDED, listed: readonly string[]): CheckResult {
  if (listed.length === 0) return warn(kind, `ffmpeg did not list its ${kind}`, `see what "ffmpeg -${kind}" prints`);
  const missing = Object.entries(NEEDED[kind]).filter(([name]) => !listed.includes(name));
  if (missing.length === 0) return pass(kind, Object.keys(NEEDED[kind]).join(', '));
  const names = missing.map(([name, use]) => `${name} (for ${use})`).join(', ');
  return warn(kind, `this ffmpeg lacks ${names}`, `use a full build: ${installHint()}`);
}

function sandboxCheck(report: SandboxReport, mode: string): CheckResult {
  const { name, network, notTaken, wrapperObstacle, fix: install } = report;
  const why = notTaken.length === 0 ? '' : ` (${notTaken.join('; ')})`;
  if (name === 'none' && mode === 'required')
    return fail(
      'sandbox',
      `none is usable, so the executor refuses to start${why}`,
      `${install}; or set REELHOST_SANDBOX=auto`,
    );
  if (name === 'none')
    return warn('sandbox', `none: ffmpeg would run unconfined, and not at all for a gateway${why}`, install);
  if (wrapperObstacle !== undefined) return warn('sandbox', `${name}, but ${wrapperObstacle}`, install);
  if (network === 'open') return warn('sandbox', `${name}, which leaves the network open${why}`, install);
  return pass('sandbox', `${name}, network closed${why}`);
}

/**
 * Warns that Landlock under WSL may deny access to Windows drives. Landlock's rules refer to inodes, and those drives
 * use 9P, which makes a new inode for each lookup. The self-test misses this, because it runs on the Linux disk.
 */
function windowsDriveChecks({ name }: SandboxReport): CheckResult[] {
  if (name !== 'landlock' || !isWsl()) return [];
  return [
    warn('wsl_sandbox', 'under Landlock, ffmpeg may be denied files on Windows drives such as /mnt/c', sandboxAdvice()),
  ];
}

/** The chosen sandbox. `notTaken` says why each preferred mechanism was not chosen. */
export interface SandboxReport {
  name: SandboxName;
  network: Sandbox['network'];
  notTaken: readonly string[];
  wrapperObstacle: string | undefined;
  /** How to get a better sandbox. */
  fix: string;
  programs: Programs;
  capabilities: Capabilities;
}

/**
 * Reports which sandbox the executor would choose. This takes a second or two, because it starts ffmpeg several times.
 * @throws ProgramsMissing if there is no usable ffmpeg
 */
export function reportSandbox(variables: Variables): Promise<SandboxReport> {
  return withToolchain({ variables }, async (toolchain) => reportOf(toolchain));
}

function reportOf(toolchain: Toolchain): SandboxReport {
  const { sandbox, programs, capabilities } = toolchain;
  return {
    name: sandbox.name,
    network: sandbox.network,
    notTaken: sandboxReasons(toolchain),
    wrapperObstacle: toolchain.wrapperObstacle,
    fix: sandboxFix(toolchain),
    programs,
    capabilities,
  };
}

async function withToolchain<T>(
  search: Pick<ProgramSearch, 'variables' | 'ffmpeg' | 'ffprobe'>,
  use: (toolchain: Toolchain, nextMarker: () => string) => Promise<T>,
): Promise<T> {
  const scratch = await mkdtemp(join(tmpdir(), 'reelhost-sandbox-report-')).catch((cause: NodeJS.ErrnoException) => {
    const fix = 'check that it exists and has free space, or set TMPDIR';
    throw new ExecutorUnusable(`the temporary folder ${tmpdir()} is not usable (${cause.code}): ${fix}`);
  });
  const nextMarker = markerSequence(ownerMarker());
  try {
    const gpu = { for: 'off', device: undefined } as const;
    return await use(await openToolchain({ ...search, nextMarker, scratch, mode: 'auto', gpu }), nextMarker);
  } finally {
    await rm(scratch, { recursive: true, force: true });
  }
}
