/** The commands that bring computers to a gateway: invitations on its side, `join` on theirs. */
import { Option } from 'commander';
import type { JoinOptions } from '../join/join.js';
import type { CommandMaker } from './command-maker.js';

interface Flags {
  stateDir?: string;
  json?: boolean;
}

/** Declares them. */
export function declareGatewayCommands(maker: CommandMaker): void {
  maker
    .command(
      'join',
      'Make this host a runner of a gateway that invited it.',
      '  $ reelhost join https://gateway.example.com K7WM-2QXR\n  $ reelhost join https://gateway.example.com K7WM-2QXR --service',
    )
    .argument('<gateway>', 'its https:// address')
    .argument('<code...>', 'the code that "reelhost gateway invite" printed there')
    .option('--name <name>', 'its name in the list of the gateway (default: the name of this host)')
    .option('--ca-file <file>', 'root certificate (PEM) of the authority that signed for the gateway')
    .option('-c, --config <file>', 'the TOML file (REELHOST_CONFIG)')
    .option('--replace', 'write a new file although there is one; the old one is kept beside it')
    .addOption(new Option('--service', 'keep it running as a service').conflicts('start'))
    .option('--no-start', 'only pair and configure')
    .option('--json', 'one JSON document')
    .action(async (gateway: string, code: string[], options: Omit<JoinOptions, 'color'>) => {
      maker.end(await (await import('../join/join.js')).joinGateway(gateway, code, { ...options, color: maker.color }));
    });

  const gateway = maker.command('gateway', 'Queue work for many hosts (no command), invite, list and revoke them.');
  const own = (name: string, summary: string) =>
    gateway
      .command(name)
      .description(summary)
      .option('--state-dir <dir>', "the gateway's state directory")
      .option('--json', 'one JSON document');
  own('invite', 'Let one more host join: prints what to type there.')
    .option('--org <id>', 'whose jobs the host will do (default: "default")')
    .action(async (options: Flags & { org?: string }) => {
      maker.end(await (await import('../gateway/invite.js')).invite(options));
    });
  own('devices', 'The hosts that joined: connected, or last seen when?').action(async (options: Flags) => {
    maker.end(await (await import('../gateway/devices.js')).devices({ ...options, color: maker.color }));
  });
  own('backup', 'Copy its SQLite database to a file, also while it runs.')
    .argument('<file>', 'the backup; it holds the secrets of the gateway')
    .action(async (file: string, options: Flags) => {
      maker.end(await (await import('../gateway/backup.js')).backup(file, options));
    });
  own('restore', 'Replace the database of a stopped gateway with a backup.')
    .argument('<file>', 'the backup')
    .action(async (file: string, options: Flags) => {
      maker.end(await (await import('../gateway/backup.js')).restore(file, options));
    });
  own('revoke', 'Shut a host out.')
    .argument('<device>', 'its name, or the beginning of its id')
    .action(async (device: string, options: Flags) => {
      maker.end(await (await import('../gateway/devices.js')).revoke(device, options));
    });
}
