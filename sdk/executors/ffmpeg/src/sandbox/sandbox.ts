/**
 * The layer behind the validator: it decides which parts of the host a program can see at all.
 *
 * The executor chooses one sandbox at its start, by a self-test (select.ts). `none` runs the program directly.
 */

/** Which mechanism is in force; reported to operators and to the gateway as it is. */
export type SandboxName = 'bubblewrap' | 'landlock' | 'sandbox-exec' | 'none';

/** A program as the op wants it run. Paths are absolute and resolved. */
export interface SandboxCommand {
  program: string;
  argv: readonly string[];
  /** Readable and writable, and the working directory. */
  sessionDir: string;
  environment: Readonly<Record<string, string>>;
  /** The folder of the session's pinned sources, to be read through the session's links. */
  pinFolder?: string | undefined;
  /** Only a local run has some. */
  files?: readonly ShownFile[];
  /** Files and folders to read at their own path, such as a long filtergraph or the user's fonts. Missing ones are skipped. */
  reads?: readonly string[] | undefined;
  /** Only an argv with an encoder that needs them has some. */
  devices?: ShownDevices | undefined;
}

/** What a program may use of a graphics processor. */
export interface ShownDevices {
  /** Device nodes, for reading and writing. */
  readonly nodes: readonly string[];
  /** Files and folders that the driver reads. */
  readonly reads: readonly string[];
  /** Links of the system by which the driver finds them. */
  readonly links: readonly { readonly path: string; readonly target: string }[];
  /** Folders that the driver lists. Their other entries stay closed. */
  readonly lists?: readonly string[];
  readonly calls?: readonly DriverCall[];
  /** The caller adds these to the command's environment. */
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
  /** Absolute, without links. */
  readonly path: string;
}

/** The same, as it must be spawned (with `sessionDir` as the working directory). */
export interface WrappedCommand {
  program: string;
  argv: readonly string[];
  environment: Readonly<Record<string, string>>;
  /** What the program must find at its descriptors 3, 4 and so on. */
  inputs?: readonly Uint8Array[];
}

/** One mechanism, ready to use. */
export interface Sandbox {
  readonly name: SandboxName;
  /**
   * Whether a child is kept from every network, this computer's own included; reported as it is, and proven by the
   * self-test.
   */
  readonly network: 'closed' | 'open';
  /** `files` appear in the session by themselves. Otherwise the session needs a link to each. */
  readonly showsFiles: boolean;
  /** A program can change neither the content nor the mode of a file in `pinFolder`. Otherwise it is not shown. */
  readonly protectsPins?: boolean;
  /** Starts the same commands unconfined, for a comparison. Default: {@link noSandbox}. */
  readonly outside?: Sandbox;
  wrap(command: SandboxCommand): WrappedCommand;
  /** How the session directory may be called in the child's output: all of these become relative paths. */
  roots(sessionDir: string): string[];
}

/** What every mechanism must leave readable, besides the program and the system's libraries. */
export interface ReadableParts {
  /** Folders and files: fonts and their configuration. */
  paths: readonly string[];
}

/** No sandbox: only the validator, the rebuilt argv and the built environment protect the host. */
export const noSandbox: Sandbox = {
  name: 'none',
  network: 'open',
  showsFiles: false,
  wrap: ({ program, argv, environment }) => ({ program, argv, environment }),
  roots: (sessionDir) => [sessionDir],
};
