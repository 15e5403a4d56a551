/**
 * Defines the interface of a sandbox, which limits what a program can see of the host. It is the second layer of
 * defence, after the argv validator.
 *
 * The executor chooses one sandbox at its start, by a self-test (select.ts). `none` runs the program directly.
 */

/** The name of a sandbox mechanism. Operators and the gateway see exactly these names. */
export type SandboxName = 'bubblewrap' | 'landlock' | 'sandbox-exec' | 'none';

/** A command that an op wants to run in the sandbox. Paths are absolute and resolved. */
export interface SandboxCommand {
  program: string;
  argv: readonly string[];
  /** The working directory, which the program may read and write. */
  sessionDir: string;
  environment: Readonly<Record<string, string>>;
  /** The folder of the session's pinned sources, to be read through the session's links. */
  pinFolder?: string | undefined;
  /** The user's files that the program may read. Only local jobs have any. */
  files?: readonly ShownFile[];
  /**
   * Files and folders that the program may read under the same path as on the host, such as a long filtergraph or the
   * user's fonts. Missing ones are skipped.
   */
  reads?: readonly string[] | undefined;
  /** The GPU's devices, if the argv has an encoder that needs them. */
  devices?: ShownDevices | undefined;
  /** Asks the sandbox to report its first process, if it has one. The caller must pass its answer to `runChild`. */
  reportsFirstProcess?: boolean;
}

/** What a program may use of a graphics processor. */
export interface ShownDevices {
  /** Device nodes, for reading and writing. */
  readonly nodes: readonly string[];
  /** Files and folders that the driver reads. */
  readonly reads: readonly string[];
  /** The system's links by which the driver finds its devices. */
  readonly links: readonly { readonly path: string; readonly target: string }[];
  /** Folders that the driver lists. Their other entries stay inaccessible. */
  readonly lists?: readonly string[];
  readonly calls?: readonly DriverCall[];
  /** Environment variables for the driver. The caller adds them to the command's environment. */
  readonly variables?: Readonly<Record<string, string>>;
}

/**
 * System calls that only some drivers need. `unix-listener`: CUDA does not start unless it can listen on a Unix socket.
 * `intel-memory`: Intel's driver does not start on a GPU with two video engines without a System V shared memory segment.
 */
export type DriverCall = 'unix-listener' | 'intel-memory';

/** A file or folder from outside that the program may read in its session. */
export interface ShownFile {
  /** Its name in the session. */
  readonly name: string;
  /** The absolute path on the host, with all symbolic links resolved. */
  readonly path: string;
}

/** A command in its sandbox, ready to be spawned with `sessionDir` as the working directory. */
export interface WrappedCommand {
  program: string;
  argv: readonly string[];
  environment: Readonly<Record<string, string>>;
  /** The data to pass on the process's file descriptors 3, 4 and so on, such as bubblewrap's seccomp filter. */
  inputs?: readonly Uint8Array[];
  /** Whether the sandbox reports its first process. */
  reportsFirstProcess?: boolean;
}

/** A sandbox mechanism, such as bubblewrap, that is set up for this host and can wrap commands. */
export interface Sandbox {
  readonly name: SandboxName;
  /** Whether a child is cut off from every network, including loopback. The self-test verifies `closed`. */
  readonly network: 'closed' | 'open';
  /** Whether the sandbox mounts a command's `files` into the session. Otherwise the caller must link each one there. */
  readonly showsFiles: boolean;
  /**
   * Whether the sandbox keeps a program from changing the content and mode of files in `pinFolder`. Otherwise it does
   * not expose that folder.
   */
  readonly protectsPins?: boolean;
  /**
   * Starts the same commands without confinement, to test whether the sandbox causes a failure.
   * Default: {@link noSandbox}.
   */
  readonly outside?: Sandbox;
  wrap(command: SandboxCommand): WrappedCommand;
  /** Returns the paths that the session directory may have in the child's output, so that they can be made relative. */
  roots(sessionDir: string): string[];
}

/** What every mechanism must leave readable, besides the program and the system's libraries. */
export interface ReadableParts {
  /** Folders and files: fonts and their configuration. */
  paths: readonly string[];
}

/** Runs a program directly. Only the validator, the rebuilt argv and the minimal environment protect the host. */
export const noSandbox: Sandbox = {
  name: 'none',
  network: 'open',
  showsFiles: false,
  wrap: ({ program, argv, environment }) => ({ program, argv, environment }),
  roots: (sessionDir) => [sessionDir],
};
