/** Declares the commands that connect hosts to a gateway, and those that manage the gateway. */
import { Option } from 'commander';
import type { GatewayJobsOptions } from '../gateway/jobs.js';
import type { JoinOptions } from '../join/join.js';
import type { LeaveOptions } from '../join/leave.js';
import type { CommandMaker } from './command-maker.js';
import { parseInteger } from './job-flags.js';

interface Flags {
  stateDir?: string;
  json?: boolean;
}

/** Declares `join`, `leave`, and `gateway` with its subcommands. */
export function declareGatewayCommands(maker: CommandMaker): void {
  maker
    .command(
      'join',
      'Make this host a runner of a ReelBolt platform, or a runner or sender of a gateway that invited it.',
      '  $ reelhost join https://reelbolt.example.com\n  $ reelhost join https://gateway.example.com K7WM-2QXR --service',
    )
    .argument('<url>', 'the https:// address of the platform or gateway')
    .argument('[code...]', 'the code that "reelhost gateway invite" printed; none for a platform')
    .option('--name <name>', 'the name that the gateway shows for a runner (default: the hostname)')
    .option('--ca-file <file>', 'CA certificate (PEM) of the gateway')
    .option(
      '--allow-store <entry>',
      'allow a private object store, such as http://minio.lan:9000 (repeatable)',
      (entry, others: string[] = []) => [...others, entry],
    )
    .option('--allow-gateway <host>', "accept this gateway even if it is outside the platform's domain")
    .option('-c, --config <file>', 'the TOML file (REELHOST_CONFIG)')
    .option('--replace', 'replace an existing configuration, keeping a backup')
    .addOption(new Option('--service', 'keep it running as a service').conflicts('start'))
    .option('--no-start', 'only pair and configure')
    .option('--json', 'print JSON')
    .action(async (gateway: string, code: string[], options: Omit<JoinOptions, 'color'>) => {
      maker.end(await (await import('../join/join.js')).joinGateway(gateway, code, { ...options, color: maker.color }));
    });

  maker
    .command('leave', 'Unpair this host from its platform or gateway. Local jobs are not affected.')
    .option('--force', 'unpair even if the platform is unreachable')
    .option('--ca-file <file>', 'root certificate (PEM) for the platform, instead of the configured one')
    .option('-c, --config <file>', 'the TOML file (REELHOST_CONFIG)')
    .option('--json', 'print JSON')
    .action(async (options: LeaveOptions) => {
      maker.end(await (await import('../join/leave.js')).leave(options));
    });

  const gateway = maker.command('gateway', 'Queue work for many hosts (no command), and manage its jobs and runners.');
  const own = (name: string, summary: string) =>
    gateway
      .command(name)
      .description(summary)
      .option('--state-dir <dir>', "the gateway's state directory")
      .option('--json', 'print JSON');
  own('invite', 'Invite a host: print the command to run on it.')
    .option('--org <id>', 'the organisation that the host will work for (default: "default")')
    .option('--sender <name>', 'invite a sender of this name, which submits jobs and runs none')
    .action(async (options: Flags & { org?: string; sender?: string }) => {
      maker.end(await (await import('../gateway/invite.js')).invite(options));
    });
  own('devices', 'List the runners and senders that joined.').action(async (options: Flags) => {
    maker.end(await (await import('../gateway/devices.js')).devices({ ...options, color: maker.color }));
  });
  own('jobs', 'List, show or cancel its jobs, newest first.')
    .argument('[id]', 'one job with its failures and their logs; 8 characters are enough')
    .option('--state <list>', 'waiting, running, finished, succeeded, failed or cancelled; with commas')
    .option('--name <name>', 'jobs of exactly this name')
    .option('--find <text>', 'search names, tasks, ids and reasons')
    .option('--runner <name>', 'jobs of this runner')
    .option('--execution <id>', 'jobs of this execution')
    .option('--org <id>', 'jobs of this organisation')
    .option('--sender <name>', 'jobs of this sender')
    .option('--type <type>', 'jobs of this type')
    .option('--task <name>', 'jobs of this offered task')
    .option('--limit <number>', 'how many to list (default: 50; all with --cancel)', parseInteger)
    .option('--cursor <cursor>', 'continue an earlier list')
    .option('--cancel', 'cancel the job, or the unfinished jobs that match')
    .action(async (id: string | undefined, options: Omit<GatewayJobsOptions, 'color'>) => {
      maker.end(await (await import('../gateway/jobs.js')).gatewayJobs(id, { ...options, color: maker.color }));
    });
  own('test', 'Run a sample encode on a runner.')
    .option('--org <id>', "use this organisation's hosts (default: any online runner)")
    .action(async (options: Flags & { org?: string }) => {
      maker.end(await (await import('../gateway/test-job.js')).testJob(options));
    });
  own('release', 'End the quarantine of a runner.')
    .argument('<runner>', 'its name')
    .action(async (runner: string, options: Flags) => {
      maker.end(await (await import('../gateway/runners.js')).release(runner, options));
    });
  own('backup', 'Back up the SQLite database; the gateway may be running.')
    .argument('<file>', 'the backup; it holds the secrets of the gateway')
    .action(async (file: string, options: Flags) => {
      maker.end(await (await import('../gateway/backup.js')).backup(file, options));
    });
  own('restore', 'Replace the database of a stopped gateway with a backup.')
    .argument('<file>', 'the backup')
    .action(async (file: string, options: Flags) => {
      maker.end(await (await import('../gateway/backup.js')).restore(file, options));
    });
  own('revoke', 'Revoke access for a runner or a sender.')
    .argument('<device>', 'its name, or a prefix of its id')
    .action(async (device: string, options: Flags) => {
      maker.end(await (await import('../gateway/devices.js')).revoke(device, options));
    });
}
