/** What the declarations of all commands share: their form, the flags for places, and the way to an exit code. */
import { type Command, Option } from 'commander';

/** Where a host is, as flags. */
export interface Places {
  socket?: string;
  stateDir?: string;
}

/** Declares commands of one program. Every command made here takes `--help` and names it after a wrong flag. */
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

  /** A command with its examples. */
  command(name: string, summary: string, examples = ''): Command {
    const created = this.program
      .command(name)
      .description(summary)
      .showHelpAfterError(`(see: reelhost ${name} --help)`);
    return examples === '' ? created : created.addHelpText('after', `\nExamples:\n${examples}`);
  }

  /** A command that talks to a host, which its flags may name. */
  hostCommand(name: string, summary: string, examples = ''): Command {
    return this.command(name, summary, examples)
      .option('--socket <path>', "the broker's socket (TAY_SOCKET_PATH)")
      .option('--state-dir <dir>', 'the state directory (REELHOST_STATE_DIR)');
  }

  /** The value of `--color` or `--no-color`. Without a flag, the terminal decides. */
  get color(): boolean | undefined {
    return this.program.getOptionValueSource('color') === 'cli' ? (this.program.opts()['color'] as boolean) : undefined;
  }
}
