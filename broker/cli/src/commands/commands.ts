/**
 * Declares every command that is not a daemon, one file per family in commands/. An action imports its module only when
 * it runs. A wrong command line ends with exit code 2 and names the nearest match.
 */
import { Command, CommanderError } from 'commander';
import { CommandError, ExitCode } from '../exit-codes.js';
import { version } from '../version.js';
import { CommandMaker } from './command-maker.js';
import { declareJobs, declareStatus } from './query-commands.js';

const DAEMON_HELP = `
Daemons (each runs in the foreground, logs to stderr and ends on SIGTERM):
  broker                    own the socket, the journal and dispatch
  bridge                    hold the connection to the gateway
  executor NAME             run an executor: ffmpeg, remotion, benchmark
  gateway                   queue work for many hosts

Also:
  conformance -- COMMAND    test an executor of your own, in any language
  argv check                validate an ffmpeg argv
  runtime build|show|remove the container image for Remotion

Examples:
  $ reelhost run -- ffmpeg -i in.mov -c:v libx265 out.mp4
  $ reelhost doctor
  $ reelhost join https://reelbolt.example.com
  $ reelhost join https://gateway.example.com K7WM-2QXR
  $ reelhost up
  $ reelhost status --json

Environment:
  REELHOST_HOME, REELHOST_CONFIG, REELHOST_STATE_DIR, TAY_SOCKET_PATH,
  REELHOST_FFMPEG, REELHOST_FFPROBE, NO_COLOR, FORCE_COLOR

Exit codes:
  0 done, 1 unexpected, 2 usage, 3 not running, 4 unhealthy, 5 already running,
  6 timed out, 10 doctor found failures, 69 gateway unreachable, 75 try again,
  77 not paired or revoked, 78 bad configuration`;

/** Parses and runs. @returns the exit code @throws CommandError for every foreseen end */
export async function runCommand(argv: string[]): Promise<number> {
  let code: number = ExitCode.done;
  let complaint = '';
  const end = (result: number): void => {
    code = result;
  };
  const writeErr = (text: string): void => {
    complaint += text;
  };
  const program = await declare(argv[0], end, writeErr);
  try {
    await program.parseAsync(withSeparator(argv), { from: 'user' });
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    // Help and version end with 0.
    if (error.exitCode === 0) return ExitCode.done;
    // No command was given, and the complaint is the whole help.
    if (error.code === 'commander.help') {
      process.stderr.write(complaint);
      return ExitCode.usage;
    }
    throw new CommandError(ExitCode.usage, complaint.replace(/^error: /, '').trim(), { cause: error });
  }
  return code;
}

/** `reelhost run ffmpeg -i …` means what it says: the options after the word ffmpeg are not ours. */
function withSeparator(argv: string[]): string[] {
  const at = argv[0] === 'run' && !argv.includes('--') ? argv.indexOf('ffmpeg') : -1;
  return at < 0 ? argv : argv.toSpliced(at, 0, '--');
}

async function declare(
  name: string | undefined,
  end: (code: number) => void,
  writeErr: (text: string) => void,
): Promise<Command> {
  const program = new Command('reelhost')
    .description('A per-host job broker and a bridge to remote gateways.')
    .version(version, '--version', 'print the version')
    .helpOption('-h, --help', 'print this help')
    .helpCommand('help [command]', 'print the help of a command')
    .showSuggestionAfterError()
    .showHelpAfterError('(see: reelhost --help)')
    .exitOverride()
    .configureOutput({ writeErr })
    .addHelpText('after', DAEMON_HELP);
  const maker = new CommandMaker(program, end);
  // Monitors poll these two. Without this and the GROUPS of bundle.mjs, `status` takes a fifth longer.
  if (name === 'status') declareStatus(maker);
  else if (name === 'jobs') declareJobs(maker);
  else (await import('./all-commands.js')).declareAllCommands(maker);
  return program;
}
