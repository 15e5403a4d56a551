/** Declares the commands that start, monitor, pause and stop a host. */
import { InvalidArgumentError, Option } from 'commander';
import type { QueueFlag } from '../host/named-pause.js';
import type { PauseOptions } from '../host/pause.js';
import { parseCount, parseDurationMs, parsePast } from '../terminal/flag-values.js';
import { type CommandMaker, type PathFlags, warnOfUnusableKey } from './command-maker.js';
import { parseQueue } from './filter-flags.js';
import { declareStatus } from './query-commands.js';

interface LogsFlags {
  follow?: boolean;
  job?: string;
  since?: Date;
  lines?: number;
  json?: boolean;
}

interface StopFlags {
  wait?: boolean;
  drain?: boolean;
  now?: boolean;
  json?: boolean;
}

const NOW = 'interrupt all jobs; those that are not safe to repeat fail';
const RUNNING_JOBS = `
A running job that is not safe to repeat finishes first. Any other gets the
stop_sec of its executor (10 s), and otherwise runs again at the next start.`;

function drainOption(): Option {
  return new Option('--drain', 'finish all running jobs first, however long they take').conflicts('now');
}

/** Declares `up`, `status`, `stop` and the other commands that operate a host. */
export function declareHostCommands(maker: CommandMaker): void {
  maker
    .command(
      'up',
      'Start the broker, bridge and executors, and restart them after a crash.',
      '  $ reelhost up\n  $ reelhost up --config reelhost.toml\n  $ reelhost up --check    # only check the file',
    )
    .option('-c, --config <file>', 'the TOML file (REELHOST_CONFIG)')
    .option('--check', 'check the configuration, start nothing')
    .addOption(
      new Option('--log-level <level>', 'for all components').choices(['trace', 'debug', 'info', 'warn', 'error']),
    )
    .addOption(new Option('--local [state-dir]', 'the host that `reelhost run` starts').hideHelp())
    .addOption(new Option('--lazy', 'start the ffmpeg executor with its first job').hideHelp())
    .action(async (options: { config?: string; check?: boolean; logLevel?: string; local?: true | string }) => {
      maker.end(await (await import('../up/up.js')).up(options));
    });

  declareStatus(maker);

  maker.hostCommand('top', 'Watch and control jobs in a full-screen panel.').action(async (options: PathFlags) => {
    maker.end(await (await import('../top/top.js')).top({ ...options, color: maker.color }));
  });

  maker
    .hostCommand(
      'stop',
      'Stop the host gracefully, as Ctrl-C does.',
      '  $ reelhost stop --wait\n  $ reelhost stop --drain --wait    # after all running jobs',
    )
    .option('--wait', 'wait until it has stopped')
    .addOption(drainOption())
    .option('--now', NOW)
    .option('--json', 'print JSON')
    .addHelpText('after', RUNNING_JOBS)
    .action(async (options: PathFlags & StopFlags) => {
      maker.end(await (await import('../host/stop.js')).stop(options));
    });

  maker
    .hostCommand('reload', 'Apply the changes in the configuration file. Running jobs finish.')
    .option('--wait', 'wait until every change is applied')
    .option('--json', 'print JSON')
    .action(async (options: PathFlags & { wait?: boolean; json?: boolean }) => {
      maker.end(await (await import('../host/reload.js')).reload(options));
    });

  maker
    .hostCommand('restart', 'Restart one executor, even after repeated crashes.', '  $ reelhost restart stt')
    .argument('<name>', 'an executor, a task or another component')
    .option('--wait', 'wait until it has reconnected')
    .addOption(drainOption())
    .option('--now', NOW)
    .option('--json', 'print JSON')
    .addHelpText('after', RUNNING_JOBS)
    .action(async (name: string, options: PathFlags & StopFlags) => {
      maker.end(await (await import('../host/reload.js')).restart(name, options));
    });

  maker
    .hostCommand(
      'logs',
      'Print the log of the host, even if it is stopped.',
      '  $ reelhost logs -f\n  $ reelhost logs stt\n  $ reelhost logs --job c4915e20\n  $ reelhost logs --since 2h --json',
    )
    .argument('[name]', 'only lines about this executor, task or other component')
    .option('-f, --follow', 'keep printing until interrupted, or until the --job ends')
    .option('--job <id>', 'only lines about this job (an id or a prefix)')
    .option('--since <when>', 'only lines after this: 2h, today, yesterday, 08:30, 2026-12-16', parsePast)
    .option('-n, --lines <number>', 'how many past lines (default: 200; all with --job or --since)', parseCount)
    .option('--json', 'print JSON lines')
    .action(async (name: string | undefined, options: PathFlags & LogsFlags) => {
      maker.end(await (await import('../logs/logs.js')).logs({ ...options, name, color: maker.color }));
    });

  maker
    .hostCommand(
      'health',
      'Check health for a probe: exit 0 if healthy, 4 if not, 3 if not running.',
      '  $ reelhost health --ready',
    )
    .addOption(new Option('--live', 'check only that the daemons respond').conflicts('ready'))
    .addOption(new Option('--ready', 'also check that it can run jobs (default)'))
    .option('--json', 'print JSON')
    .action(async (options: PathFlags & { live?: boolean; json?: boolean }) => {
      maker.end(await (await import('../status/health.js')).health(options));
    });

  maker
    .hostCommand(
      'pause',
      'Take no new work, or none of one task, executor or queue, until resumed. Survives a restart.',
      '  $ reelhost pause --note "rendering my own video" --for 2h\n  $ reelhost pause task:stt --wait\n  $ reelhost pause --queue cnn',
    )
    .argument('[name]', 'a [[task]] or an [[executor]], as for restart (default: the whole host)')
    .option('--queue <name>', 'pause only this queue', parseOneQueue)
    .option('--now', 'also suspend running jobs, or hand them back to a gateway')
    .option('--note <text>', "the reason, shown in status and to a reelhost gateway's operator")
    .option('--for <duration>', 'resume automatically after this time (90s, 5m, 1h, 2d)', parseDurationMs)
    .option('--wait', 'wait until no job is running; fail if the pause ends first')
    .option('--json', 'print JSON')
    .action(async (name: string | undefined, options: PauseOptions & QueueFlag) => {
      if ((name ?? options.queue) === undefined) maker.end(await (await import('../host/pause.js')).pause(options));
      else maker.end(await (await import('../host/named-pause.js')).pauseNamed(name, options));
    });

  maker
    .hostCommand('resume', 'Take work again, and continue suspended jobs.')
    .argument('[name]', "a paused task or executor (default: only the host's pause ends)")
    .option('--queue <name>', 'resume only this queue', parseOneQueue)
    .option('--json', 'print JSON')
    .action(async (name: string | undefined, options: PathFlags & QueueFlag & { json?: boolean }) => {
      if ((name ?? options.queue) === undefined) maker.end(await (await import('../host/pause.js')).resume(options));
      else maker.end(await (await import('../host/named-pause.js')).resumeNamed(name, options));
    });

  maker
    .command('cache', 'Manage the cache of downloaded sources; "status" shows its size.')
    .command('clear')
    .description('Empty the source cache. Running jobs are not affected.')
    .option('--state-dir <dir>', 'the state directory (REELHOST_STATE_DIR)')
    .option('--json', 'print JSON')
    .hook('preAction', warnOfUnusableKey)
    .action(async (options: PathFlags & { json?: boolean }) => {
      maker.end((await import('../host/cache-command.js')).clearCache(options));
    });
}

function parseOneQueue(name: string, before: string | undefined): string {
  if (before !== undefined) throw new InvalidArgumentError('Give --queue only once.');
  return parseQueue(name);
}
