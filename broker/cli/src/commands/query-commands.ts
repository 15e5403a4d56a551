/** The commands that scripts and monitors call again and again. Give no flag a default here: see main.ts. */
import type { JobsOptions } from '../jobs/jobs.js';
import { parseCount } from '../terminal/flag-values.js';
import type { CommandMaker, Places } from './command-maker.js';
import { withFilterFlags } from './filter-flags.js';

export function declareStatus(maker: CommandMaker): void {
  maker
    .hostCommand(
      'status',
      'What this host is doing.',
      '  $ reelhost status\n  $ reelhost status --json\n  $ reelhost status --watch',
    )
    .option('--json', 'one JSON document (with --watch: one per line)')
    .option('--watch', 'one screen that stays up to date, until q or Ctrl-C')
    .action(async (options: Places & { json?: boolean; watch?: boolean }) => {
      maker.end(await (await import('../status/status.js')).status({ ...options, color: maker.color }));
    });
}

export function declareJobs(maker: CommandMaker): void {
  const jobs = maker
    .hostCommand(
      'jobs',
      'What ran here, what failed, and why.',
      '  $ reelhost jobs --since yesterday\n  $ reelhost jobs --failed\n  $ reelhost jobs c4915e20 --log',
    )
    .argument('[id]', 'one job; its first characters suffice')
    .option('--log', 'with an id: its whole log and result');
  withFilterFlags(jobs, 'every job, not only the newest')
    .option('--limit <number>', 'how many, the newest first (20; with --since 500)', parseCount)
    .option('--json', 'one JSON document')
    .action(async (id: string | undefined, options: JobsOptions) => {
      maker.end(await (await import('../jobs/jobs.js')).jobs(id, { ...options, color: maker.color }));
    });
}
