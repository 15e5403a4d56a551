/**
 * Confines ffmpeg on macOS, with a Seatbelt profile for /usr/bin/sandbox-exec. The system's libraries and our fonts are
 * readable, the session is writable, everything else and the network are denied.
 *
 * Rules match resolved paths, so every path is resolved first. Hardware encoders need services of the system. The
 * profile opens them only for an argv that names such an encoder.
 *
 * This profile has never run on a Mac.
 */
import { realpathSync } from 'node:fs';
import { librariesOf } from '@reelhost/session-ops/sandbox/system-paths';
import type { ReadableParts, Sandbox, SandboxCommand, WrappedCommand } from './sandbox.js';

/** The path of sandbox-exec on every macOS that has it. */
export const SANDBOX_EXEC = '/usr/bin/sandbox-exec';

/** The profile's rules for the services that VideoToolbox uses. */
const ENCODER_SERVICES = `(allow iokit-open)
(allow file-read* (subpath "/Library/GPUBundles"))
(allow mach-lookup (xpc-service-name "com.apple.coremedia.videoencoder") (xpc-service-name "com.apple.coremedia.videodecoder"))
(allow mach-lookup (global-name "com.apple.trustd.agent"))
(allow mach-lookup (global-name-prefix "com.apple.coremedia.") (global-name-prefix "com.apple.videotoolbox."))
`;

/**
 * The readable system folders. Homebrew's packages are included, but not its `etc` and `var`, which hold configuration
 * and databases.
 */
const SYSTEM_FOLDERS = [
  '/usr/lib',
  '/System/Library',
  '/System/Cryptexes',
  '/System/Volumes/Preboot/Cryptexes',
  '/Library/Apple/usr',
  '/Library/Fonts',
  ...['/opt/homebrew', '/usr/local'].flatMap((prefix) => [`${prefix}/Cellar`, `${prefix}/opt`, `${prefix}/lib`]),
];
/**
 * The readable sysctls, which describe the hardware and the release. Allowing all would expose the arguments and
 * environment of other processes.
 */
const SYSCTL_PREFIXES = ['hw.', 'machdep.cpu.', 'kern.os', 'sysctl.'];
const SYSCTLS = [
  'kern.version',
  'kern.hostname',
  'kern.argmax',
  'kern.maxfilesperproc',
  'kern.usrstack64',
  'kern.secure_kernel',
  'kern.hv_vmm_present',
];

/** Returns the sandbox for macOS. */
export function sandboxExec(readable: ReadableParts): Sandbox {
  return {
    name: 'sandbox-exec',
    network: 'closed',
    showsFiles: false,
    wrap({ program, argv, sessionDir, environment, files = [], reads = [], devices }: SandboxCommand): WrappedCommand {
      const profile = seatbeltProfile(resolved(program), resolved(sessionDir), [
        ...[...readable.paths, ...reads].map(resolved),
        ...files.map(({ path }) => path),
      ]);
      const whole = devices === undefined ? profile : `${profile}${ENCODER_SERVICES}`;
      return { program: SANDBOX_EXEC, argv: ['-p', whole, program, ...argv], environment };
    },
    roots: (sessionDir) => [sessionDir, resolved(sessionDir)],
  };
}

/** Returns the text of the Seatbelt profile for one command. */
export function seatbeltProfile(program: string, sessionDir: string, readable: readonly string[]): string {
  return [
    '(version 1)',
    '(deny default)',
    '(allow process-fork)',
    `(allow process-exec (literal ${quoted(program)}))`,
    // Deny `nvram*` and `process-info*` explicitly, because `deny default` does not cover them.
    '(deny nvram*)',
    '(deny process-info*)',
    '(allow process-info* (target self))',
    `(allow sysctl-read ${each('sysctl-name-prefix', SYSCTL_PREFIXES)} ${each('sysctl-name', SYSCTLS)})`,
    '(allow mach-lookup (global-name "com.apple.system.logger"))',
    '(allow file-read-metadata)',
    `(allow file-read* ${each('literal', ['/', '/dev/null', '/dev/urandom', '/dev/random', program])})`,
    `(allow file-read* ${each('subpath', [...SYSTEM_FOLDERS, ...librariesOf(program), ...readable])})`,
    `(allow file-read* file-write* (subpath ${quoted(sessionDir)}))`,
    '(allow file-write-data (literal "/dev/null"))',
    '(deny network*)',
    '',
  ].join('\n');
}

function each(filter: string, values: readonly string[]): string {
  return values.map((value) => `(${filter} ${quoted(value)})`).join(' ');
}

function quoted(path: string): string {
  return `"${path.replaceAll('\\', '\\\\').replaceAll('"', '\\"')}"`;
}

function resolved(path: string): string {
  try {
    return realpathSync(path);
  } catch {
    return path;
  }
}
