/** The commands about this computer and its installation. */
import { Argument } from 'commander';
import { CommandError, ExitCode } from '../exit-codes.js';
import type { SetupOptions } from '../setup/setup.js';
import { printVersions } from '../version.js';
import type { CommandMaker, Places } from './command-maker.js';
import type { Shell } from './completion.js';

/** Declares them. */
export function declareSetupCommands(maker: CommandMaker): void {
  maker
    .command(
      'setup',
      'Write the configuration of this host, and pair it with a gateway.',
      '  $ reelhost setup                # for this host only\n  $ reelhost setup wss://runner.example.com/v1/connect',
    )
    .argument('[gateway]', 'its wss:// address')
    .option('--device-id <id>', 'the id that the gateway gave this device; asked for on a terminal')
    .option('--device-key <file>', 'an existing key, or the place of a new one')
    .option('--ca-file <file>', 'further root certificates (PEM)')
    .option('-c, --config <file>', 'the TOML file (REELHOST_CONFIG)')
    .option('--replace', 'write a new file although there is one; the old one is kept beside it')
    .option('--json', 'one JSON document')
    .action(async (gateway: string | undefined, options: Omit<SetupOptions, 'color'>) => {
      maker.end(await (await import('../setup/setup.js')).setup(gateway, { ...options, color: maker.color }));
    });

  maker
    .hostCommand('doctor', 'Check whether this host is ready, and how to repair what is not.')
    .option('-c, --config <file>', 'the TOML file (REELHOST_CONFIG)')
    .option('--json', 'one JSON document')
    .option('--strict', 'warnings count as failures')
    .action(async (options: Places & { config?: string; json?: boolean; strict?: boolean }) => {
      maker.end(await (await import('../doctor/doctor.js')).doctor({ ...options, color: maker.color }));
    });

  const device = maker.command('device', 'The identity of this host.');
  device
    .command('init')
    .description('Make a device key (Ed25519, PKCS#8 PEM, 0600) and print its public half. Never overwrites.')
    .option('--out <file>', 'where the private key goes (device.pem beside the configuration)')
    .option('--json', 'one JSON document')
    .action(async (options: { out?: string; json?: boolean }) => {
      maker.end(await (await import('../host/device-command.js')).deviceInit(options));
    });
  device
    .command('show')
    .description('Show the device id and the public key, as the gateway must know them.')
    .option('-c, --config <file>', 'the TOML file (REELHOST_CONFIG)')
    .option('--json', 'one JSON document')
    .action(async (options: { config?: string; json?: boolean }) => {
      maker.end(await (await import('../host/device-command.js')).deviceShow(options));
    });

  const service = maker.command('service', 'Keep reelhost running as a service of systemd or launchd.');
  service
    .command('install')
    .description('Write the service, start it, and wait until it works.')
    .option('-c, --config <file>', 'the TOML file (REELHOST_CONFIG)')
    .option('--print', 'only print the file')
    .option('--json', 'one JSON document')
    .action(async (options: { config?: string; print?: boolean; json?: boolean }) => {
      maker.end(await (await import('../service/service.js')).installService(options));
    });
  service
    .command('uninstall')
    .description('Stop the service and remove it. Configuration and state stay.')
    .option('--print', 'only print the commands')
    .option('--json', 'one JSON document')
    .action(async (options: { print?: boolean; json?: boolean }) => {
      maker.end(await (await import('../service/service.js')).uninstallService(options));
    });

  maker
    .hostCommand('paths', 'Where configuration, state and socket lie.')
    .option('--json', 'one JSON document')
    .action(async (options: Places & { json?: boolean }) => {
      maker.end(await (await import('../host/paths-command.js')).paths(options));
    });

  maker
    .command('version', 'Versions of all components.')
    .option('--json', 'one JSON document')
    .action(async (options: { json?: boolean }) => {
      maker.end(await printVersions(options));
    });

  maker
    .command('metrics', 'The state of the host for Prometheus.')
    .command('write')
    .description('Write a file for the textfile collector of node_exporter.')
    .argument('<file>', 'for example /var/lib/node_exporter/reelhost.prom, or - to print')
    .option('--socket <path>', "the broker's socket (TAY_SOCKET_PATH)")
    .option('--state-dir <dir>', 'the state directory (REELHOST_STATE_DIR)')
    .action(async (file: string, options: Places) => {
      maker.end(await (await import('../status/metrics.js')).writeMetrics(file, options));
    });

  maker
    .command(
      'completion',
      'Print a script that completes commands and flags in your shell.',
      "  $ echo 'source <(reelhost completion bash)' >> ~/.bashrc\n  $ echo 'source <(reelhost completion zsh)' >> ~/.zshrc\n  $ reelhost completion fish > ~/.config/fish/completions/reelhost.fish",
    )
    .addArgument(new Argument('<shell>').choices(['bash', 'zsh', 'fish']))
    .action(async (shell: Shell) => {
      process.stdout.write((await import('./completion.js')).completionScript(shell, maker.program));
    });

  // main.ts hands complete command lines of these two to their programs.
  maker.program.command('executor', { hidden: true }).action(() => {
    throw new CommandError(ExitCode.usage, 'name the executor: reelhost executor ffmpeg [--socket PATH]');
  });
  maker.program
    .command('argv', { hidden: true })
    .argument('[what]')
    .action((what?: string) => {
      const wrong = what === undefined ? '' : `there is no "argv ${what}"; `;
      throw new CommandError(ExitCode.usage, `${wrong}did you mean: reelhost argv check [--session DIR] -- ARGV…`);
    });
}
