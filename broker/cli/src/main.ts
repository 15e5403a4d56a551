/**
 * Finds the command, loads its module on first use, and turns its result or error into an exit code. Daemons read their
 * own command line (handover.ts), and commands.ts parses all other commands.
 */
import { addFnmTarget } from './config/fnm-path.js';
import { CommandError, ExitCode } from './exit-codes.js';
import { guardStandardOutput } from './terminal/standard-output.js';

/**
 * Runs one command line.
 * @param argv the arguments, without the paths of node and of the script
 * @returns the exit code
 */
export async function main(argv: string[]): Promise<number> {
  guardStandardOutput();
  addFnmTarget(process.env);
  // Ignore errors in writing to standard error, so that a closed terminal does not crash the command.
  process.stderr.on('error', () => undefined);
  try {
    const daemon = await asDaemon(argv);
    if (daemon !== undefined) return daemon;
    const { runCommand } = await import('./commands/commands.js');
    return await runCommand(argv);
  } catch (error) {
    return await report(error, argv);
  }
}

/**
 * Runs a command that parses its own arguments, such as a daemon, and returns its exit code. Returns undefined for any
 * other command.
 */
async function asDaemon(argv: string[]): Promise<number | undefined> {
  const [command, second, ...rest] = argv;
  // Treat `help DAEMON` as `DAEMON --help`, except for `help gateway`, which lists the gateway's subcommands.
  if (command === 'help' && second !== undefined && second !== 'gateway') return asDaemon([second, ...rest, '--help']);
  const isFlag = second === undefined || second.startsWith('-');
  if (command === 'broker') return (await import('./config/handover.js')).runBroker(argv.slice(1));
  if (command === 'bridge') return (await import('./config/handover.js')).runBridge(argv.slice(1));
  if (command === 'gateway' && isFlag) return (await import('./config/handover.js')).runGateway(argv.slice(1));
  if (command === 'executor' && !isFlag) return (await import('./config/handover.js')).runExecutor(second, rest);
  if (command === 'runtime') return (await import('./config/handover.js')).runRuntime(argv.slice(1));
  if (command === 'conformance') return (await import('./config/handover.js')).runConformance(argv.slice(1));
  if (command === 'argv' && second === 'check') return (await import('./config/handover.js')).runArgvCheck(rest);
  return undefined;
}

async function report(error: unknown, argv: readonly string[]): Promise<number> {
  const { printJson, printNotice } = await import('./terminal/terminal.js');
  const { fileErrorMessage } = await import('@reelhost/protocol/internal');
  const foreseen = error instanceof CommandError;
  const code = foreseen ? error.code : ExitCode.unexpected;
  const isNowhere = (error as NodeJS.ErrnoException | null)?.syscall === 'uv_cwd';
  const message = isNowhere ? 'the current folder was removed; change to another one' : fileErrorMessage(error);
  const ownFlags = argv.includes('--') ? argv.slice(0, argv.indexOf('--')) : argv;
  if (ownFlags.includes('--json')) {
    printJson({ schema: 'reelhost.error/1', exitCode: code, message }, true);
  }
  printNotice(`reelhost: ${message}`);
  if (!foreseen && error instanceof Error && process.env['REELHOST_DEBUG'] === '1') {
    process.stderr.write(`${error.stack ?? ''}\n`);
  }
  return code;
}
