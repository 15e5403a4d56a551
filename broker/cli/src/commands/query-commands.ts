/** The commands that scripts and monitors call again and again. Give no flag a default here: see main.ts. */
import { parseCount, parsePast } from '../terminal/flag-values.js';
import type { CommandMaker, Places } from './command-maker.js';

interface JobsFlags {
  log?: boolean;
  failed?: boolean;
  since?: Date;
  limit?: number;
  json?: boolean;
}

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
  maker
    .hostCommand(
      'jobs',
      'What ran here, what failed, and why.',
      '  $ reelhost jobs --since yesterday\n  $ reelhost jobs --failed\n  $ reelhost jobs c4915e20 --log',
    )
    .argument('[id]', 'one job; its first characters suffice')
    .option('--log', 'with an id: its whole log and result')
    .option('--failed', 'only jobs in which something failed')
    .option('--since <when>', 'only jobs after this: 2h, today, yesterday, 08:30, 2026-12-16', parsePast)
    .option('--limit <number>', 'how many, the newest first (20; with --since 500)', parseCount)
    .option('--json', 'one JSON document')
    .action(async (id: string | undefined, options: Places & JobsFlags) => {
      maker.end(await (await import('../jobs/jobs.js')).jobs(id, { ...options, color: maker.color }));
    });
}
