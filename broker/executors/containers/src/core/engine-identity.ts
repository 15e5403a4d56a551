/** Identifies a container engine, and checks that its version is supported. */

/** The part of `GET /version` and `GET /info` that we read. */
export interface EngineAnswers {
  readonly version: {
    readonly Version?: string | undefined;
    readonly Components?: readonly { readonly Name?: string; readonly Version?: string }[] | undefined;
  };
  readonly info: { readonly SecurityOptions?: readonly string[] | null; readonly OperatingSystem?: string };
  /** The system that our process runs on. */
  readonly platform: string;
}

/**
 * An engine's kind, mode and version. `container` and `containerMode` are named like the task attributes that report
 * them.
 */
export interface EngineIdentity {
  readonly container: 'docker' | 'podman';
  readonly containerMode: 'rootful' | 'rootless' | 'vm';
  readonly version: string;
}

const NAMES = { docker: 'Docker Engine', podman: 'Podman' } as const;
/** The oldest supported versions, as major and minor. */
const OLDEST = { docker: [24, 0], podman: [4, 6] } as const;

/** Matches only the major and minor number, because a version may end in a suffix such as "+dfsg1" or "-rc1". */
const VERSION = /^(\d{1,4})\.(\d{1,4})/;

/** @returns the engine, or a sentence that says why it cannot be used */
export function identifyEngine({ version, info, platform }: EngineAnswers): EngineIdentity | string {
  const podman = version.Components?.find(({ Name }) => Name === 'Podman Engine');
  const container = podman === undefined ? 'docker' : 'podman';
  const text = String((podman ?? version).Version ?? '').slice(0, 64);
  const [, major, minor] = VERSION.exec(text) ?? [];
  const [oldestMajor, oldestMinor] = OLDEST[container];
  const name = NAMES[container];
  if (major === undefined) return `the container engine does not say its version`;
  const isOld = Number(major) < oldestMajor || (Number(major) === oldestMajor && Number(minor) < oldestMinor);
  if (isOld) return `${name} ${text} is too old; install ${oldestMajor}.${oldestMinor} or newer`;
  const isRootless = info.SecurityOptions?.some((option) => option.startsWith('name=rootless')) === true;
  const isVm = platform !== 'linux' || info.OperatingSystem === 'Docker Desktop';
  return { container, containerMode: isVm ? 'vm' : isRootless ? 'rootless' : 'rootful', version: text };
}
