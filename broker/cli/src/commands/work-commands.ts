/** Declares the commands that start, list and cancel jobs. */
import { Option } from 'commander';
import { usage } from '../exit-codes.js';
import type { CancelOptions } from '../job-control/cancel.js';
import type { RunOptions } from '../run/run.js';
import { parseCount, parseDurationMs, parsePast } from '../terminal/flag-values.js';
import { addExtensions, addPattern } from '../terminal/name-flags.js';
import type { WatchFlags } from '../watch/flags.js';
import type { CommandMaker, PathFlags } from './command-maker.js';
import { withFilterFlags } from './filter-flags.js';
import { withDependencyFlags, withDistributionFlags, withJobFlags, withNameFlags } from './job-flags.js';
import { declareJobs } from './query-commands.js';
import { declareTaskCommands } from './task-commands.js';

/** Declares `run`, `watch`, `presets`, `jobs`, `report` and `cancel`, and the commands for tasks. */
export function declareWorkCommands(maker: CommandMaker): void {
  const run = maker
    .hostCommand(
      'run',
      'Run ffmpeg as a job that continues after the terminal closes.',
      '  $ reelhost run -- ffmpeg -i ~/in.mov -c:v libx265 out.mp4\n  $ reelhost run --detach -- -i in.mov out.mp4',
    )
    .argument('[args...]', 'after "--": the command; the word ffmpeg is optional')
    .option('--preset <name>', 'use a preset (see: reelhost presets): --preset web-1080p in.mov [out.mp4]')
    .addOption(
      new Option('--dry-run', 'with a preset: print the plan and encode nothing').conflicts(['detach', 'gateway']),
    )
    .option('--allow-damaged', 'encode the readable part of a damaged input')
    .option('-y, --replace', 'overwrite an existing output')
    .option('--detach', 'print the id of the job and do not wait')
    .option('--unchecked', 'skip validation and the sandbox for this job')
    .option('--json', 'print the result as JSON')
    .action(async (words: string[], options: RunOptions) => {
      maker.end(await (await import('../run/run.js')).run(words, options));
    });
  withNameFlags(run, 'a success is replayed when that job runs again', ['detach']);
  withDependencyFlags(withJobFlags(withDistributionFlags(run)));

  declareTaskCommands(maker);

  const watch = maker
    .hostCommand(
      'watch',
      'Encode each video that arrives in a folder, or run a task for each file.',
      '  $ reelhost watch ~/inbox --out ~/done --preset web-1080p\n  $ reelhost watch ~/inbox --out ~/done -- -i {in} -c:v libx265 {out}.mkv\n  $ reelhost watch ~/inbox --task transcribe --ext wav,mp3\n  $ reelhost watch /mnt/new/inbox --out /mnt/new/done --preset web-1080p --mark-done',
    )
    .argument('<folder>', 'the folder to watch')
    .argument('[args...]', 'after "--": an ffmpeg command; {in} is the video, {out} the result without extension')
    .option('--out <folder>', 'where the results go; optional with --task')
    .option('--task <name>', 'submit a job of this task for each file')
    .option(
      '--args <json>',
      'with --task: its arguments, with {in}, {name} and {out} (default: {"file":"{in}"}; --out adds "out":"{out}")',
    )
    .option(
      '--ext <list>',
      'only these extensions, such as pdf,txt (default: video and audio; with --task all)',
      addExtensions,
    )
    .option('--exclude <pattern>', 'skip files and folders of this name, with * and ?; may be repeated', addPattern)
    .option('--preset <name>', 'use a preset (see: reelhost presets)')
    .option('--allow-damaged', 'encode the readable part of a damaged input')
    .option('--subfolders', 'include subfolders, and mirror them in the output')
    .option('--once', 'process the files that are there now, then exit')
    .option('--retry', 'try failed files again')
    .option(
      '--mark-done',
      'record the files as done, run nothing and exit; with only a folder, for each [[watch]] of it',
    )
    .option('--dry-run', 'with --mark-done: list the files and mark none')
    .option('--no-backup', 'keep no copy of a result that a job replaces')
    .option('--at-once <number>', 'how many files to process at once', parseCount, 1)
    .option('--settle <duration>', 'how long a file must stay unchanged (5s; network folders 60s)', parseDurationMs)
    .option('-c, --config <file>', 'the TOML file (REELHOST_CONFIG)')
    .option('--json', 'print JSON lines; the default when the output is not a terminal')
    .addOption(new Option('--attached', 'use the host that runs, start none').hideHelp())
    .action(async (folder: string, words: string[], flags: WatchFlags) => {
      if (flags.config !== undefined) await (await import('../watch/configured-watches.js')).requireConfig(flags);
      const options = (await import('../watch/flags.js')).optionsOf(folder, words, flags);
      if (options.markDone === true)
        return maker.end(await (await import('../watch/mark-done/mark-done.js')).markDone(options));
      if (options.dryRun === true) throw usage('--dry-run needs --mark-done');
      maker.end(await (await import('../watch/watch.js')).watch(options));
    });
  withJobFlags(withDistributionFlags(watch));

  maker
    .command('presets', 'List the presets of "run" and "watch".')
    .option('--json', 'print JSON')
    .action(async (options: { json?: boolean }) => {
      maker.end((await import('../config/presets.js')).listPresets(options));
    });

  declareJobs(maker);

  maker
    .hostCommand(
      'report',
      'Summarise a day in the terminal and in an HTML file.',
      '  $ reelhost report --day yesterday\n  $ reelhost report --day 2026-12-16 --out ~/wednesday.html',
    )
    .option('--day <day>', 'today (default), yesterday or 2026-12-16', parsePast)
    .option('--out <file>', 'the HTML file (default: reelhost-DAY.html)')
    .option('--json', 'also print JSON')
    .action(async (options: PathFlags & { day?: Date; out?: string; json?: boolean }) => {
      maker.end(await (await import('../report/report.js')).report(options));
    });

  const cancel = maker
    .hostCommand(
      'cancel',
      "Cancel running or waiting jobs. A reelhost gateway gets its job back. At ReelBolt the job's workflow run fails, unless it is a Remotion session that another machine takes.",
      '  $ reelhost cancel c4915e20 7feeec21',
    )
    .argument('[id...]', 'job ids, or prefixes of them');
  withFilterFlags(cancel, 'every unfinished local job', ['waiting', 'running'])
    .option('--json', 'print one JSON line per job')
    .action(async (ids: string[], options: CancelOptions) => {
      maker.end(await (await import('../job-control/cancel.js')).cancel(ids, options));
    });
}
