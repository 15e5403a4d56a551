import { declareBencherCommands } from './bencher-commands.js';
import type { CommandMaker } from './command-maker.js';
import { declareGatewayCommands } from './gateway-commands.js';
import { declareHostCommands } from './host-commands.js';
import { declareSetupCommands } from './setup-commands.js';
import { declareWorkCommands } from './work-commands.js';

/** Declares all commands that Commander parses. */
export function declareAllCommands(maker: CommandMaker): void {
  declareWorkCommands(maker);
  declareHostCommands(maker);
  declareSetupCommands(maker);
  declareBencherCommands(maker);
  declareGatewayCommands(maker);
}
