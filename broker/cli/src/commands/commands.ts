/**
 * Parses the command line of every command that is not a daemon. Each family of commands is declared in its own file,
 * and an action imports its module only when it runs. A wrong command line exits with 2 and names the nearest match.
 */
import { Command, CommanderError } from 'commander';
import { CommandError, ExitCode } from '../exit-codes.js';
import { version } from '../version.js';
import { CommandMaker } from './command-maker.js';
import { overview } from './overview.js';
import { declareJobs, declareStatus } from './query-commands.js';

/** Parses and runs a command. @returns the exit code @throws CommandError for every expected failure */
export async function runCommand(argv: string[]): Promise<number> {
  let code: number = ExitCode.done;
  let errorText = '';
  const end = (result: number): void => {
    code = result;
  };
  const writeErr = (text: string): void => {
    errorText += text;
  };
  const program = await declare(argv[0], end, writeErr);
  try {
    // Handle `help COMMAND SUBCOMMAND` here, because Commander's own `help` reads only one name.
    if (argv[0] === 'help') subcommand(subcommand(program, argv[1]), argv[2])?.help();
    await program.parseAsync(withSeparator(argv), { from: 'user' });
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    // Help and version end with 0.
    if (error.exitCode === 0) return ExitCode.done;
    // No command was given, so Commander's error text is the whole help.
    if (error.code === 'commander.help') {
      process.stderr.write(errorText);
      return ExitCode.usage;
    }
    throw new CommandError(ExitCode.usage, errorText.replace(/^error: /, '').trim(), { cause: error });
  }
  return code;
}

function subcommand(parent: Command | undefined, name: string | undefined): Command | undefined {
  return parent?.commands.find((command) => command.name() === name);
}

/**
 * Turns `reelhost run ffmpeg -i …` into `reelhost run -- ffmpeg -i …`, so that Commander does not parse ffmpeg's
 * options.
 */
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
    .version(version, '--version', 'print the version')
    .helpOption('-h, --help', 'print this help')
    .helpCommand('help [command]', 'print the help of a command')
    .showSuggestionAfterError()
    .showHelpAfterError('(see: reelhost --help)')
    .exitOverride()
    .configureOutput({ writeErr });
  const maker = new CommandMaker(program, end);
  // For `status` and `jobs`, which monitors poll, declare only the requested command so that it starts faster. Without
  // this and the `GROUPS` in .config/bundle.mjs, `status` takes a fifth longer.
  if (name === 'status') declareStatus(maker);
  else if (name === 'jobs') declareJobs(maker);
  else (await import('./all-commands.js')).declareAllCommands(maker);
  // Set the overview last, so that the subcommands do not inherit it.
  return program.configureHelp({ formatHelp: overview });
}
