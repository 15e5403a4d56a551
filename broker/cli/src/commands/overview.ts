/** Builds the text of `reelhost --help`. It also lists the daemons and tools, which parse their own command lines. */

type Group = readonly [heading: string, commands: readonly (readonly [name: string, summary: string])[]];

const GROUPS: readonly Group[] = [
  [
    'Run jobs',
    [
      ['submit', 'Queue a command, or a job of a task'],
      ['run', 'Encode with ffmpeg or a preset, as a durable job'],
      ['watch', 'Process each file that arrives in a folder'],
      ['schedules', 'List, add, try and remove recurring jobs'],
      ['presets', 'List the encoding presets'],
    ],
  ],
  [
    'Watch and control jobs',
    [
      ['top', 'Open the live control panel'],
      ['status', 'Show what this host is doing'],
      ['jobs', 'List jobs, or show one'],
      ['follow', "Print a job's output"],
      ['wait', 'Wait for jobs to end'],
      ['cancel', 'Cancel running or waiting jobs'],
      ['retry', 'Run failed or cancelled jobs again'],
      ['rerun', 'Run a finished job again, as a new one'],
      ['edit', 'Correct waiting, failed or cancelled commands in your editor'],
      ['remove', 'Remove finished jobs with their output'],
      ['clean', 'Remove all finished jobs'],
      ['priority', 'Change the priority of waiting jobs'],
      ['pause', 'Start no new jobs; with --now, suspend running ones too'],
      ['resume', 'End a pause'],
      ['report', 'Summarise a day, also as an HTML file'],
    ],
  ],
  [
    'Operate this host',
    [
      ['up', 'Start the host in the foreground'],
      ['stop', 'Stop the host'],
      ['reload', 'Apply changes to the configuration'],
      ['restart', 'Restart one executor'],
      ['logs', "Print the host's log"],
      ['doctor', 'Check the host and suggest fixes'],
      ['health', 'Exit 0 if the host is healthy, for probes'],
      ['metrics', 'Write metrics for Prometheus'],
      ['cache', 'Empty the source cache'],
    ],
  ],
  [
    'Set up this host',
    [
      ['setup', 'Write a configuration'],
      ['service', 'Install or remove the systemd or launchd service'],
      ['runtime', 'Build, show or remove the container image for Remotion'],
      ['completion', 'Print a shell completion script'],
      ['paths', 'Print the configuration, state and socket paths'],
      ['version', 'Print the version of each component'],
    ],
  ],
  [
    'Work with a gateway',
    [
      ['join', 'Pair this host with a gateway or a ReelBolt platform'],
      ['leave', 'Unpair this host'],
      ['device', "Create or show this host's device key"],
      ['gateway', 'Run a gateway, or manage its jobs and hosts'],
      ['bencher', 'Run benchmarks for a Bencher server'],
    ],
  ],
  [
    'Develop, or run one daemon in the foreground',
    [
      ['conformance', 'Test your own executor, in any language'],
      ['argv check', 'Validate an ffmpeg command line'],
      ['broker', 'Run the broker: socket, journal and dispatch'],
      ['bridge', 'Run the bridge to a gateway'],
      ['executor NAME', 'Run a built-in executor: ffmpeg, command, remotion, benchmark'],
    ],
  ],
];

const NAME_WIDTH = 15;

function groupText([heading, commands]: Group): string {
  return [`${heading}:`, ...commands.map(([name, summary]) => `  ${name.padEnd(NAME_WIDTH)}${summary}`)].join('\n');
}

/** The whole text, 80 columns wide. */
export function overview(): string {
  return `Usage: reelhost [options] <command>

Queue encodes and commands on this host, or take jobs from a gateway.
  $ reelhost submit -- make -j8
  $ reelhost run -- ffmpeg -i in.mov -c:v libx265 out.mp4
  $ reelhost top

${GROUPS.map(groupText).join('\n\n')}

Options:
  --color        use colour even when the output is not a terminal
  --no-color     use no colour
  --version      print the version
  -h, --help     print this help; "reelhost help COMMAND" prints a command's

Environment:
  REELHOST_HOME, REELHOST_CONFIG, REELHOST_STATE_DIR, TAY_SOCKET_PATH,
  REELHOST_FFMPEG, REELHOST_FFPROBE, NO_COLOR, FORCE_COLOR

Exit codes:
  0 done, 1 failed, 2 usage, 3 not running, 4 unhealthy, 5 already running,
  6 timed out, 10 doctor found failures, 69 gateway unreachable, 75 try again,
  77 not paired or revoked, 78 bad configuration;
  --step exits with the code of its command, and run with that of ffmpeg
`;
}
