/**
 * Declares `status` and `jobs`. Scripts and monitors run them often, so they have their own module, which loads without
 * the other commands.
 */
import type { JobsOptions } from '../jobs/jobs.js';
import { parseCount } from '../terminal/flag-values.js';
import type { CommandMaker, PathFlags } from './command-maker.js';
import { withFilterFlags } from './filter-flags.js';

export function declareStatus(maker: CommandMaker): void {
  maker
    .hostCommand(
      'status',
      'Show what this host is doing.',
      '  $ reelhost status\n  $ reelhost status --json\n  $ reelhost status --watch',
    )
    .option('--json', 'print JSON (with --watch: JSON lines)')
    .option('--watch', 'one screen that stays up to date, until q or Ctrl-C')
    .action(async (options: PathFlags & { json?: boolean; watch?: boolean }) => {
      maker.end(await (await import('../status/status.js')).status({ ...options, color: maker.color }));
    });
}

export function declareJobs(maker: CommandMaker): void {
  const jobs = maker
    .hostCommand(
      'jobs',
      'List jobs, or show one and why it waits or failed.',
      '  $ reelhost jobs --since yesterday\n  $ reelhost jobs --failed\n  $ reelhost jobs c4915e20 --log',
    )
    .argument('[id]', 'a job id, or a prefix of it')
    .option('--log', 'with an id: its whole result, and the end of its log');
  withFilterFlags(jobs, 'every job, not only the newest')
    .option('--limit <number>', 'how many to list, newest first (default: 20; with --since 500)', parseCount)
    .option('--json', 'print JSON')
    .action(async (id: string | undefined, options: JobsOptions) => {
      maker.end(await (await import('../jobs/jobs.js')).jobs(id, { ...options, color: maker.color }));
    });
}
