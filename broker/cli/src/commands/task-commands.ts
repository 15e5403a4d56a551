/** Declares the commands for jobs of any task. */
import { type Command, InvalidArgumentError, Option } from 'commander';
import type { EditOptions } from '../job-control/edit.js';
import type { PriorityOptions } from '../job-control/priority.js';
import type { RemoveOptions } from '../job-control/remove.js';
import type { RerunOptions } from '../job-control/rerun.js';
import type { RetryOptions } from '../job-control/retry.js';
import type { RunScheduleOptions } from '../schedules/run-schedule.js';
import type { ScheduleOptions } from '../schedules/schedules.js';
import type { SubmitOptions } from '../submit/submit.js';
import { parseDelay, parseDurationMs, parseStart, parseTimeout } from '../terminal/flag-values.js';
import type { FollowJobOptions } from '../wait/follow-output.js';
import type { WaitOptions } from '../wait/wait.js';
import type { CommandMaker } from './command-maker.js';
import { withFilterFlags } from './filter-flags.js';
import { parseInteger, withDependencyFlags, withJobFlags, withNameFlags } from './job-flags.js';

/** Declares `submit`, `wait`, `follow`, `retry`, `rerun`, `edit`, `remove`, `clean`, `priority` and `schedules`. */
export function declareTaskCommands(maker: CommandMaker): void {
  const submit = maker
    .hostCommand(
      'submit',
      'Queue a command, or a job of any task, and print its id.',
      `  $ reelhost submit -- make -j8\n  $ seq 5 | reelhost submit --batch - -- ./train --seed {}\n  $ reelhost submit transcribe file=a.wav --wait\n  $ seq 250 | reelhost submit --batch - render frame={} --wait\n  $ reelhost submit transcribe --jsonl batch.jsonl --priority -1\n  $ sum=$(reelhost submit --step sum -- sha256sum a.mp4)`,
    )
    .usage('[options] -- <command...>\n       reelhost submit [options] <task> [args...]')
    .configureOutput({ outputError: (text, write) => write(withSeparatorHint(maker, text)) })
    .option('--wait', 'show progress, print the result as JSON, exit 1 on failure; Ctrl-C cancels')
    .addOption(new Option('--follow', 'like --wait, but print its output live').conflicts(['jsonl', 'batch', 'json']))
    .option('--jsonl <file>', 'one job for each line of arguments; - is standard input')
    .addOption(
      new Option(
        '--batch <file>',
        "one job per line: a command, or text that replaces {} in a command or a task's arguments; a command without {} gets it appended",
      ).conflicts('jsonl'),
    )
    .option('--merge-output', 'for a command: send standard error to standard output, in the order written')
    .option('--env <name[=value]>', 'set a variable, or pass yours on; may be repeated', collect)
    .option('--stdin <file>', "copy this as the job's standard input; - is yours");
  const passing = "a command's output and exit code pass through, and a success is replayed when that job runs again";
  withNameFlags(submit, passing, ['batch', 'jsonl', 'queue', 'follow']);
  withDependencyFlags(submit)
    .option('--delay <duration>', 'start no earlier than this from now', parseDelay)
    .addOption(
      new Option('--at <time>', "start no earlier than this: 22:00, 'tomorrow 8:00', 2027-01-31")
        .argParser((text) => parseStart(text))
        .conflicts('delay'),
    )
    .option('--json', 'print one JSON line per job');
  withTask(submit, '[task]').action(async (task: string | undefined, operands: string[], options: SubmitOptions) => {
    if (task === undefined && options.batch === undefined) submit.error("error: missing required argument 'task'");
    // Reject a start time in the past. A step is exempt, because a script that runs again submits its steps again with
    // the same times, which may have passed by then.
    for (const flag of options.step === undefined ? (['at', 'delay'] as const) : []) {
      const start = options[flag];
      if (start instanceof Date && start <= new Date())
        submit.error(`error: option '--${flag}' is invalid. That time has passed.`);
    }
    const words = task === undefined ? [] : [task, ...operands];
    maker.end(await (await import('../submit/submit.js')).submitTask(words, isAfterSeparator(maker, words), options));
  });

  const wait = maker
    .hostCommand('wait', 'Wait for jobs and print their results; exit 1 if one fails.', '  $ reelhost wait c4915e20')
    .argument('[id...]', 'job ids, or prefixes of them');
  withFilterFlags(wait, 'every unfinished local job', ['waiting', 'running'])
    .option('--timeout <duration>', 'exit 6 after this time; the jobs keep running', parseDurationMs)
    .option('--json', 'print one JSON line per job')
    .action(async (ids: string[], options: WaitOptions) => {
      maker.end(await (await import('../wait/wait.js')).waitForJobs(ids, options));
    });

  maker
    .hostCommand(
      'follow',
      "Print a job's output, live or later. Exit 1 if the job fails, or if the output is redirected and part of it was dropped.",
      '  $ reelhost follow c4915e20\n  $ reelhost follow --lines 20',
    )
    .argument('[id]', 'the job (default: the running job that started last, or else the latest job)')
    .addOption(new Option('-n, --lines <number>', 'begin with the last lines').argParser(parseCount).conflicts('all'))
    .option('--all', 'also earlier attempts')
    .option('--timeout <duration>', 'exit 6 after this time', parseDurationMs)
    .action(async (id: string | undefined, options: FollowJobOptions) => {
      maker.end(await (await import('../wait/follow-output.js')).followJob(id, options));
    });

  const retry = maker
    .hostCommand(
      'retry',
      'Run failed or cancelled jobs again, with their dependents.',
      '  $ reelhost retry c4915e20 --wait\n  $ reelhost retry --failed --since today',
    )
    .argument('[id...]', 'job ids, or prefixes of them');
  withFilterFlags(retry, 'every failed or cancelled local job', ['failed', 'cancelled'])
    .option('--wait', 'then wait for them, as "reelhost wait" does')
    .option('--json', 'print one JSON line per job')
    .action(async (ids: string[], options: RetryOptions) => {
      maker.end(await (await import('../job-control/retry.js')).retry(ids, options));
    });

  const priority = maker
    .hostCommand(
      'priority',
      'Change the priority of waiting jobs, or of a running script.',
      '  $ reelhost priority 10 c4915e20',
    )
    .argument('<number>', 'higher starts first; may be negative')
    .argument('[id...]', 'job ids, or prefixes of them');
  withFilterFlags(priority, 'every waiting local job', ['waiting'])
    .option('--json', 'print one JSON line per job')
    .action(async (first: string, rest: string[], options: PriorityOptions) => {
      maker.end(await (await import('../job-control/priority.js')).changePriority([first, ...rest], options));
    });

  declareRerun(maker);
  declareEdit(maker);
  declareRemoval(maker);
  declareSchedules(maker);
}

function declareRerun(maker: CommandMaker): void {
  maker
    .hostCommand(
      'rerun',
      'Run finished commands, encodes and tasks again as new jobs.',
      '  $ reelhost rerun c4915e20 --follow\n  $ reelhost rerun c4915e20 --env RATE=0.01',
    )
    .argument('<id...>', 'job ids, or prefixes of them')
    .option('--env <name[=value]>', 'change a variable, or pass yours on; may be repeated', collect)
    .option('--allow-missing-env', 'run it although this shell lacks variables of the first run')
    .option('--timeout <duration>', 'how long one attempt may run (default: as before)', parseTimeout)
    .option('--stdin <file>', "copy this as the job's standard input; - is yours")
    .option('--wait', 'show progress, print the result as JSON, exit 1 on failure; Ctrl-C cancels')
    .addOption(new Option('--follow', 'like --wait, but print its output live').conflicts('json'))
    .option('--json', 'print one JSON line per job')
    .action(async (ids: string[], options: RerunOptions) => {
      maker.end(await (await import('../job-control/rerun.js')).rerun(ids, options));
    });
}

function declareEdit(maker: CommandMaker): void {
  const edit = maker
    .hostCommand(
      'edit',
      'Correct queued commands in $VISUAL or $EDITOR, and retry those that have failed or were cancelled.',
      "  $ reelhost edit c4915e20\n  $ EDITOR='sed -i s/--sead/--seed/' reelhost edit --failed",
    )
    .argument('[id...]', 'job ids, or prefixes of them');
  withFilterFlags(edit, 'every waiting, failed or cancelled command', ['waiting', 'failed', 'cancelled']).action(
    async (ids: string[], options: EditOptions) => {
      maker.end(await (await import('../job-control/edit.js')).edit(ids, options));
    },
  );
}

function declareRemoval(maker: CommandMaker): void {
  const withFlags = (command: Command): Command =>
    withFilterFlags(command, 'every finished local job', ['done', 'failed', 'cancelled']).option(
      '--json',
      'one JSON line per removed job',
    );
  withFlags(
    maker.hostCommand(
      'remove',
      "Remove finished jobs with their output. What they wrote to the host's log, such as a command's standard error, stays there.",
      '  $ reelhost remove c4915e20',
    ),
  )
    .alias('rm')
    .argument('[id...]', 'job ids, or prefixes of them')
    .action(async (ids: string[], options: RemoveOptions) => {
      maker.end(await (await import('../job-control/remove.js')).remove(ids, options));
    });
  withFlags(
    maker.hostCommand(
      'clean',
      "Remove all finished jobs with their output. What they wrote to the host's log stays there.",
      '  $ reelhost clean\n  $ reelhost clean --done',
    ),
  ).action(async (options: RemoveOptions) => {
    maker.end(await (await import('../job-control/remove.js')).remove([], { ...options, all: true }));
  });
}

function declareSchedules(maker: CommandMaker): void {
  const schedules = maker
    .hostCommand(
      'schedules',
      'List, add, try and remove recurring jobs.',
      `  $ reelhost schedules add --every 1h -- make\n  $ reelhost schedules add backup --cron '0 3 * * *' --timezone Europe/Berlin\n  $ reelhost schedules run backup --wait\n  $ reelhost schedules remove backup`,
    )
    .option('--json', 'print JSON')
    .configureHelp({ showGlobalOptions: true });
  schedules
    .command('list', { isDefault: true })
    .description('List the schedules, when each is due, and the state of its last job.')
    .action(async () => {
      maker.end(await (await import('../schedules/schedules.js')).listSchedules(schedules.opts()));
    });
  const add = schedules
    .command('add')
    .description('Add a schedule and print its name.')
    .usage('[options] -- <command...>\n       reelhost schedules add [options] <task> [args...]')
    .option('--cron <expression>', 'minute, hour, day, month and weekday, in quotes')
    .addOption(
      new Option('--every <duration>', 'an interval, such as 15m; the first job starts now')
        .argParser(parseDurationMs)
        .conflicts(['cron', 'timezone']),
    )
    .option('--timezone <zone>', "with --cron: an IANA name or an offset (default: this host's zone)")
    .option(
      '--name <name>',
      "the name of the schedule, which replaces one of that name; a gateway's operator sees it (default: the task or program)",
    )
    .option('--env <name[=value]>', 'for a command: set a variable; may be repeated', collect)
    .addOption(
      new Option('--overlap <rule>', 'what to do if the last job is unfinished; skip by default').choices([
        'skip',
        'queue',
        'allow',
      ]),
    )
    .addOption(
      new Option('--catch-up <rule>', 'which missed runs to make up; latest by default').choices(['latest', 'all']),
    );
  withTask(add).action(async (task: string, operands: string[]) => {
    const options = add.optsWithGlobals<ScheduleOptions>();
    const words = [task, ...operands];
    maker.end(
      await (await import('../schedules/schedules.js')).addSchedule(words, isAfterSeparator(maker, words), options),
    );
  });
  const run = schedules
    .command('run')
    .description("Queue one job of a schedule now, and print its id. The schedule's times stay.")
    .argument('<name>', 'as in the list')
    .option('--wait', 'show progress, print the result as JSON, exit 1 on failure; Ctrl-C cancels')
    .action(async (name: string) => {
      const options = run.optsWithGlobals<RunScheduleOptions>();
      maker.end(await (await import('../schedules/run-schedule.js')).runSchedule(name, options));
    });
  schedules
    .command('remove')
    .alias('rm')
    .description('Remove schedules. Jobs that they have started keep running.')
    .argument('<name...>', 'as in the list')
    .action(async (names: string[]) => {
      maker.end(await (await import('../schedules/schedules.js')).removeSchedules(names, schedules.opts()));
    });
}

function isAfterSeparator({ program }: CommandMaker, words: readonly string[]): boolean {
  return (program as Command & { rawArgs: string[] }).rawArgs.at(-1 - words.length) === '--';
}

/**
 * Adds a hint to the parse errors that a missing `--` can cause. Without `--`, the flags of the submitted command are
 * parsed as reelhost's own.
 */
function withSeparatorHint({ program }: CommandMaker, error: string): string {
  const hasSeparator = (program as Command & { rawArgs: string[] }).rawArgs.includes('--');
  const isRelevant = !hasSeparator && /^error: (?:unknown option|missing required argument)/.test(error);
  return isRelevant ? `${error}(a command goes after "--", as in: reelhost submit -- ls -l)\n` : error;
}

function parseCount(text: string): number {
  if (!/^\d{1,15}$/.test(text)) throw new InvalidArgumentError('Give a whole number, 0 or more.');
  return Number(text);
}

function collect(value: string, before: string[] = []): string[] {
  return [...before, value];
}

function withTask(command: Command, task = '<task>'): Command {
  // Make `--no-outputs` a flag of its own. If it were the negation of `--outputs`, Commander would accept both together
  // and use the last one, instead of reporting a conflict.
  const noOutputs = new Option('--no-outputs', 'do not sync what a command wrote to disk').conflicts('outputs');
  noOutputs.negate = false;
  return withJobFlags(command)
    .argument(task, 'a [[task]] of the configuration, or a task of an executor')
    .argument('[args...]', 'key=text, key:=JSON, or one JSON object; - reads that from standard input')
    .option('--retries <number>', 'retries after a failure (default: the task setting, or 0)', parseInteger)
    .option('--queue <name>', "the broker's queue to put it in")
    .option(
      '--outputs <file>',
      'sync only this output file of a command to disk, not the whole file system; may be repeated',
      collect,
    )
    .addOption(noOutputs);
}
