/** Provides what all command declarations share: the help format, the flags that locate a host, and the exit code. */
import { type Command, Option } from 'commander';

/** The flags that locate a host. */
export interface PathFlags {
  socket?: string;
  stateDir?: string;
}

/** Declares the commands of one program. Each command takes `--help`, and suggests it after a usage error. */
export class CommandMaker {
  /** @param end takes the exit code of the command that ran */
  constructor(
    readonly program: Command,
    readonly end: (code: number) => void,
  ) {
    program
      .addOption(new Option('--color', 'use colour even when the output is not a terminal'))
      .addOption(new Option('--no-color', 'use no colour'));
  }

  /** Declares a command, with examples for its help. */
  command(name: string, summary: string, examples = ''): Command {
    const created = this.program
      .command(name)
      .description(summary)
      .showHelpAfterError(`(see: reelhost ${name} --help)`);
    return examples === '' ? created : created.addHelpText('after', `\nExamples:\n${examples}`);
  }

  /** Declares a command that talks to a host, with the flags that locate that host. */
  hostCommand(name: string, summary: string, examples = ''): Command {
    return this.command(name, summary, examples)
      .option('--socket <path>', "the broker's socket (TAY_SOCKET_PATH)")
      .option('--state-dir <dir>', 'the state directory (REELHOST_STATE_DIR)')
      .hook('preAction', warnOfUnusableKey);
  }

  /**
   * True for `--color` and false for `--no-color`. Undefined without a flag, so that colour depends on the terminal.
   */
  get color(): boolean | undefined {
    return this.program.getOptionValueSource('color') === 'cli' ? (this.program.opts()['color'] as boolean) : undefined;
  }
}

/** Warns if the command cannot know the state directory, because it would show another host's jobs and log in silence. */
export async function warnOfUnusableKey(command: Command): Promise<void> {
  const { configPath, hasUnusableKey, stateDirPath } = await import('../config/paths.js');
  const options = command.opts<PathFlags & { config?: string }>();
  if (!hasUnusableKey(options)) return;
  const { printNotice } = await import('../terminal/terminal.js');
  const problem = `the state_dir of ${configPath(options.config)} cannot be used`;
  printNotice(`warning: ${problem}, so this command may use ${stateDirPath(options)}; see: reelhost up --check`);
}
