/**
 * Generates the systemd unit and the launchd job that run `reelhost up`. Both start the program by its absolute path,
 * give it time for an orderly stop, and restart it only after a failure. So `reelhost stop` lasts until the next login.
 */

/** A description of the service that is independent of its manager. */
export interface Service {
  /** The program and its arguments; absolute paths. */
  readonly command: readonly [string, ...string[]];
  /** The command that makes the service reread its configuration. launchd has no such action. */
  readonly reload: Service['command'];
  /** The service's variables. It inherits none from the user's shell. */
  readonly env: Readonly<Record<string, string>>;
  /** The longest time that an orderly stop may take, in seconds. */
  readonly stopWithinSec: number;
}

/** The name of the job at launchd. */
export const LAUNCHD_LABEL = 'dev.reelhost';

/** The marker at the top of each generated file. A file without it is never replaced. */
export const WRITTEN_BY = 'Written by "reelhost service install", which replaces it.';

/**
 * Returns the systemd unit for a user or for the system. The exit codes 2, 5, 77, 78 (see `ExitCode`) and 203 (Node is
 * missing) cause no restart, because a restart would not help. `OOMPolicy` keeps the host alive when the system kills
 * an ffmpeg that needs too much memory.
 *
 * `CPUWeight` lets other programs come first. It must not be much lower, or a busy machine starves the daemons until
 * watchdogs and leases expire. systemd compares weights only within one slice, so `Slice` puts the unit in the root
 * slice, where it competes with the slices of all other programs.
 *
 * `After` keeps the network and the container engine up while the host drains at a reboot, because systemd stops units
 * in the reverse of their start order. A user's unit cannot be ordered after system units, so there `After` covers only
 * a rootless container engine.
 */
export function systemdUnit({ command, reload, env, stopWithinSec }: Service): string {
  return `# ${WRITTEN_BY}
# Changes of your own: systemctl edit (with --user for a unit of yours).
[Unit]
Description=reelhost, a job queue for this machine
After=network.target nss-lookup.target docker.service podman.service podman.socket

[Service]
ExecStart=${systemdCommand(command)}
ExecReload=${systemdCommand(reload)}
${Object.entries(env)
  .map(([name, value]) => `Environment=${systemdWord(`${name}=${value}`)}\n`)
  .join('')}Restart=on-failure
RestartSec=5
RestartPreventExitStatus=2 5 77 78 203
TimeoutStopSec=${stopWithinSec}
KillMode=mixed
OOMPolicy=continue
UMask=0077
Slice=-.slice
CPUWeight=10

[Install]
WantedBy=default.target
`;
}

function systemdCommand([program, ...args]: Service['command']): string {
  return [systemdWord(program), ...args.map((word) => systemdWord(word).replaceAll('$', '$$$$'))].join(' ');
}

/** Quotes a word for systemd, which understands JSON's escapes, but takes "%" for the start of a specifier. */
function systemdWord(text: string): string {
  return JSON.stringify(text).replaceAll('%', '%%');
}

/**
 * Returns the plist for launchd. Unlike systemd, launchd cannot skip the restart for certain exit codes, so the plist
 * sets a longer delay between restarts.
 */
export function launchdJob({ command, env, stopWithinSec }: Service): string {
  const lines = [
    ...entry('Label', text(LAUNCHD_LABEL)),
    ...entry('ProgramArguments', '<array>', ...command.map((word) => `  ${text(word)}`), '</array>'),
    ...entry(
      'EnvironmentVariables',
      ...dictionary(Object.entries(env).flatMap(([name, value]) => entry(name, text(value)))),
    ),
    ...entry('RunAtLoad', '<true/>'),
    ...entry('KeepAlive', ...dictionary(entry('SuccessfulExit', '<false/>'))),
    ...entry('ThrottleInterval', '<integer>30</integer>'),
    ...entry('ExitTimeOut', `<integer>${stopWithinSec}</integer>`),
    ...entry('Umask', `<integer>${0o077}</integer>`),
    // Use `Interactive`, because launchd throttles the CPU and disk of every other process type, even on an idle Mac.
    // `Nice` still lets other programs come first.
    ...entry('ProcessType', text('Interactive')),
    ...entry('Nice', '<integer>19</integer>'),
  ];
  return `<?xml version="1.0" encoding="UTF-8"?>
<!DOCTYPE plist PUBLIC "-//Apple//DTD PLIST 1.0//EN" "http://www.apple.com/DTDs/PropertyList-1.0.dtd">
<!-- ${WRITTEN_BY} -->
<plist version="1.0">
${dictionary(lines).join('\n')}
</plist>
`;
}

function entry(key: string, ...value: readonly string[]): string[] {
  return [`<key>${escaped(key)}</key>`, ...value];
}

function dictionary(entries: readonly string[]): string[] {
  return ['<dict>', ...entries.map((line) => `  ${line}`), '</dict>'];
}

function text(value: string): string {
  return `<string>${escaped(value)}</string>`;
}

function escaped(value: string): string {
  return value.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;');
}
