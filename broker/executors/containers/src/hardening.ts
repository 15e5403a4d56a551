/**
 * Creates our containers, with as few privileges as possible. The probe (probe.ts) checks that the engine enforces
 * these restrictions.
 */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ContainerCreateOptions } from 'dockerode';
import { type Engine, refused, statusOf } from './engine/engine.js';

/** The default mount point of the workspace in a container. */
export const WORKSPACE = '/ws';
/** The user id and group id of programs in the container sandbox. */
export const BOX_USER = 10_001;
const HOSTNAME = 'box';
/**
 * The capabilities of a container that has the host to itself. Without them, root cannot write to a folder that the
 * image created with `COPY --chown`, nor to `/` on Podman (mode 0555). A container with a volume never gets them.
 */
const FILE_CAPABILITIES = ['CHOWN', 'DAC_OVERRIDE', 'FOWNER'];
const MIB = 1024 ** 2;
export const TMP_BYTES = 512 * MIB;
export const SHM_BYTES = 64 * MIB;

/** The image, command and limits of one container. */
export interface ContainerPlan {
  /** The image's id rather than a tag, which could move to another image before the start. */
  readonly image: string;
  readonly argv: readonly string[];
  readonly labels: Readonly<Record<string, string>>;
  readonly memoryBytes: number;
  readonly processes: number;
  /** Processor cores. */
  readonly cores: number;
  /** The container's systemd slice. Default: the engine's. It does not apply to a dedicated container. */
  readonly slice?: string | undefined;
  /** Exempts the container from being killed first when the host runs out of memory. */
  readonly outlivesMemory?: true;
  /** The volume of the workspace. */
  readonly volume?: string;
  /** Where the volume is mounted. Default: WORKSPACE. */
  readonly mountAt?: string;
  /** Size of /dev/shm, which counts as memory. Default: SHM_BYTES. */
  readonly shmBytes?: number;
  /** The value of `TMPDIR`, and the size limit of one file. Both are ignored if `dedicated` is set. */
  readonly temporaryFolder?: string;
  readonly maxFileBytes?: number;
  /** Further environment variables, as `NAME=value`. If `dedicated` is set, its `env` is used instead. */
  readonly variables?: readonly string[];
  /** Asks for Docker's built-in seccomp profile instead of the engine's default. */
  readonly builtinSeccomp?: boolean;
  /**
   * Gives the container a network. Only the probe's control container gets one, and a benchmark's container if the
   * owner allows it.
   */
  readonly network?: 'bridge';
  readonly dedicated?: DedicatedPlan;
}

/**
 * The settings of a container that has the host to itself. It keeps its image's user, working directory and writable
 * root. It runs at normal priority on pinned cores, because a CPU quota would throttle it.
 */
export interface DedicatedPlan {
  readonly cpus: readonly number[];
  /** Environment variables that are added to those of the image. */
  readonly env: Readonly<Record<string, string>>;
  readonly maxFileBytes: number;
  /**
   * Runs the program under the engine's init process, which reaps orphans. Without init the program is process 1, and
   * ignores the signals that it does not handle.
   */
  readonly init?: boolean;
  /** Replaces the engine's seccomp profile. Docker takes the JSON itself, but Podman needs it in a file (`asFile`). */
  readonly seccomp?: { readonly profile: string; readonly asFile: boolean };
}

/**
 * Creates a hardened container. An existing one with this name counts as success, because an attempt whose reply was
 * lost may have created it.
 * @throws TaskError `container_unavailable`
 */
export async function makeContainer(
  engine: Engine,
  name: string,
  plan: ContainerPlan,
  signal: AbortSignal,
): Promise<void> {
  const { profile, asFile } = plan.dedicated?.seccomp ?? {};
  const folder = asFile ? await mkdtemp(join(tmpdir(), 'reelhost-seccomp-')) : undefined;
  const file = folder && join(folder, 'profile.json');
  const seccomp = file ?? profile ?? (plan.builtinSeccomp ? 'builtin' : undefined);
  // Separate the query from the body, or dockerode would put every field into the URL too.
  const request = { _query: { name }, _body: hardened(plan, seccomp) };
  try {
    if (file && profile) await writeFile(file, profile);
    await engine.call((abortSignal) => engine.docker.createContainer({ ...request, abortSignal }), { signal });
  } catch (error) {
    if (statusOf(error) !== 409) throw refused(error);
  } finally {
    if (folder !== undefined) await rm(folder, { recursive: true, force: true });
  }
}

function hardened(plan: ContainerPlan, seccomp: string | undefined): ContainerCreateOptions {
  const [program = '', ...rest] = plan.argv;
  const { HostConfig, ...config } = plan.dedicated === undefined ? inBackground(plan) : dedicated(plan.dedicated);
  return {
    ...config,
    Image: plan.image,
    Entrypoint: [program],
    Cmd: rest,
    Labels: { ...plan.labels },
    Hostname: HOSTNAME,
    // No program in the container needs a graceful stop.
    StopSignal: 'SIGKILL',
    // The image may name a health check, which would run beside the command.
    Healthcheck: { Test: ['NONE'] },
    HostConfig: {
      ...HostConfig,
      NetworkMode: plan.network ?? 'none',
      CapDrop: ['ALL'],
      ...(plan.dedicated !== undefined && plan.volume === undefined && { CapAdd: FILE_CAPABILITIES }),
      SecurityOpt: ['no-new-privileges', ...(seccomp === undefined ? [] : [`seccomp=${seccomp}`])],
      IpcMode: 'private',
      Memory: plan.memoryBytes,
      // Setting this equal to `Memory` disables swap.
      MemorySwap: plan.memoryBytes,
      PidsLimit: plan.processes,
      // When memory runs out, the kernel should kill the container before the owner's own programs.
      OomScoreAdj: plan.outlivesMemory === true ? 0 : 1_000,
      ShmSize: plan.shmBytes ?? SHM_BYTES,
      Ulimits: [{ Name: 'core', Soft: 0, Hard: 0 }, ...(HostConfig?.Ulimits ?? [])],
      // Turn off the engine's log, because a hostile program's output could fill the owner's disk through it.
      LogConfig: { Type: 'none', Config: {} },
      ...(plan.volume !== undefined && {
        Mounts: [
          {
            Type: 'volume' as const,
            Source: plan.volume,
            Target: plan.mountAt ?? WORKSPACE,
            VolumeOptions: VOLUME_OPTIONS,
          },
        ],
      }),
    },
  };
}

function inBackground(plan: ContainerPlan): ContainerCreateOptions {
  const { temporaryFolder, maxFileBytes, slice, variables = [] } = plan;
  return {
    User: `${BOX_USER}:${BOX_USER}`,
    WorkingDir: plan.volume === undefined ? '/' : (plan.mountAt ?? WORKSPACE),
    Env: ['HOME=/tmp', ...(temporaryFolder === undefined ? [] : [`TMPDIR=${temporaryFolder}`]), ...variables],
    HostConfig: {
      ReadonlyRootfs: true,
      NanoCpus: Math.round(plan.cores * 1e9),
      // Give the container a low CPU weight. The weight counts only against control groups in the same systemd slice.
      CpuShares: 256,
      ...(slice !== undefined && { CgroupParent: slice }),
      Tmpfs: { '/tmp': `rw,nosuid,nodev,exec,mode=1777,size=${TMP_BYTES}` },
      Ulimits: maxFileBytes === undefined ? [] : [{ Name: 'fsize', Soft: maxFileBytes, Hard: maxFileBytes }],
    },
  };
}

function dedicated({ cpus, env, maxFileBytes, init }: DedicatedPlan): ContainerCreateOptions {
  return {
    Env: Object.entries(env).map(([name, value]) => `${name}=${value}`),
    HostConfig: {
      // Add the container's host name to /etc/hosts. Without a network Docker omits it, and programs that look it up
      // fail.
      ExtraHosts: [`${HOSTNAME}:127.0.0.1`],
      CpusetCpus: cpus.join(),
      ...(init === true && { Init: true }),
      Ulimits: [{ Name: 'fsize', Soft: maxFileBytes, Hard: maxFileBytes }],
    },
  };
}

/**
 * `NoCopy` stops the engine from changing the volume's user and group to those of the image's folder at the mount
 * point.
 */
const VOLUME_OPTIONS = { NoCopy: true, Labels: {}, DriverConfig: { Name: '', Options: {} } };

/** The driver's options for a volume in memory with exact limits. */
export function volumeOptions(bytes: number, files: number): Record<string, string> {
  const owner = `uid=${BOX_USER},gid=${BOX_USER},mode=0700`;
  return { type: 'tmpfs', device: 'tmpfs', o: `size=${bytes},nr_inodes=${files},${owner},nosuid,nodev` };
}
