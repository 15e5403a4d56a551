/** Declares the commands about this computer and its installation. */
import { Argument } from 'commander';
import { CommandError, ExitCode } from '../exit-codes.js';
import type { SetupOptions } from '../setup/setup.js';
import { printVersions } from '../version.js';
import type { CommandMaker, PathFlags } from './command-maker.js';
import type { Shell } from './completion.js';

/** Declares `setup`, `doctor` and the other commands about the installation. */
export function declareSetupCommands(maker: CommandMaker): void {
  maker
    .command(
      'setup',
      'Write the configuration of this host, and pair it with a gateway.',
      '  $ reelhost setup                # for this host only\n  $ reelhost setup wss://runner.example.com/v1/connect',
    )
    .argument('[gateway]', 'its wss:// address')
    .option('--device-id <id>', 'the id that the gateway gave this device (default: prompt for it)')
    .option('--device-key <file>', 'an existing key, or the path for a new one')
    .option('--ca-file <file>', 'additional CA certificates (PEM)')
    .option('-c, --config <file>', 'the TOML file (REELHOST_CONFIG)')
    .option('--replace', 'replace an existing configuration, keeping a backup')
    .option('--json', 'print JSON')
    .action(async (gateway: string | undefined, options: Omit<SetupOptions, 'color'>) => {
      maker.end(await (await import('../setup/setup.js')).setup(gateway, { ...options, color: maker.color }));
    });

  maker
    .hostCommand('doctor', 'Check that this host is ready, and suggest fixes.')
    .option('-c, --config <file>', 'the TOML file (REELHOST_CONFIG)')
    .option('--json', 'print JSON')
    .option('--strict', 'warnings count as failures')
    .action(async (options: PathFlags & { config?: string; json?: boolean; strict?: boolean }) => {
      maker.end(await (await import('../doctor/doctor.js')).doctor({ ...options, color: maker.color }));
    });

  const device = maker.command('device', 'Create or show the device key of this host.');
  device
    .command('init')
    .description('Create a device key (Ed25519, PKCS#8 PEM, 0600) and print the public key. Never overwrites.')
    .option('--out <file>', 'the private key file (default: device.pem beside the configuration)')
    .option('--json', 'print JSON')
    .action(async (options: { out?: string; json?: boolean }) => {
      maker.end(await (await import('../host/device-command.js')).deviceInit(options));
    });
  device
    .command('show')
    .description('Print the device id and public key to register at the gateway.')
    .option('-c, --config <file>', 'the TOML file (REELHOST_CONFIG)')
    .option('--json', 'print JSON')
    .action(async (options: { config?: string; json?: boolean }) => {
      maker.end(await (await import('../host/device-command.js')).deviceShow(options));
    });

  const service = maker.command('service', 'Keep reelhost running as a service of systemd or launchd.');
  service
    .command('install')
    .description('Install and start the service, and wait until it is ready.')
    .option('-c, --config <file>', 'the TOML file (REELHOST_CONFIG)')
    .option('--print', 'only print the file')
    .option('--json', 'print JSON')
    .action(async (options: { config?: string; print?: boolean; json?: boolean }) => {
      maker.end(await (await import('../service/service.js')).installService(options));
    });
  service
    .command('uninstall')
    .description('Stop the service and remove it. Configuration and state stay.')
    .option('--print', 'only print the commands')
    .option('--json', 'print JSON')
    .action(async (options: { print?: boolean; json?: boolean }) => {
      maker.end(await (await import('../service/service.js')).uninstallService(options));
    });

  maker
    .hostCommand('paths', 'Print the configuration, state and socket paths.')
    .option('--json', 'print JSON')
    .action(async (options: PathFlags & { json?: boolean }) => {
      maker.end(await (await import('../host/paths-command.js')).paths(options));
    });

  maker
    .command('version', 'Print the version of each component.')
    .option('--json', 'print JSON')
    .action(async (options: { json?: boolean }) => {
      maker.end(await printVersions(options));
    });

  maker
    .command('metrics', 'Export metrics for Prometheus.')
    .command('write')
    .description('Write a file for the textfile collector of node_exporter.')
    .argument('<file>', 'for example /var/lib/node_exporter/reelhost.prom, or - to print')
    .option('--socket <path>', "the broker's socket (TAY_SOCKET_PATH)")
    .option('--state-dir <dir>', 'the state directory (REELHOST_STATE_DIR)')
    .action(async (file: string, options: PathFlags) => {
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

  // These two commands only print help or a usage error. main.ts runs `executor NAME` and `argv check` itself, so only
  // an incomplete command line gets here.
  maker.program
    .command('executor', { hidden: true })
    .usage('NAME [options]')
    .description('Run a built-in executor: ffmpeg, command, remotion or benchmark. Each has its own --help.')
    .action(() => {
      throw new CommandError(ExitCode.usage, 'name the executor: reelhost executor ffmpeg [--socket PATH]');
    });
  maker.program
    .command('argv', { hidden: true })
    .usage('check [options] -- ARGV…')
    .description('Validate an ffmpeg command line. See: reelhost argv check --help')
    .argument('[what]')
    .action((what?: string) => {
      const wrong = what === undefined ? '' : `there is no "argv ${what}"; `;
      throw new CommandError(ExitCode.usage, `${wrong}did you mean: reelhost argv check [--session DIR] -- ARGV…`);
    });
}
