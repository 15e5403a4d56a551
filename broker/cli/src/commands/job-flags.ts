/** Declares the flags that the commands which create jobs share. */
import { isName, MAX_JOB_NAME_BYTES, MAX_STEP_NAME_BYTES } from '@reelhost/protocol/internal';
import { type Command, InvalidArgumentError, Option } from 'commander';
import { CommandError, ExitCode } from '../exit-codes.js';
import { parseChunkSec, parseTimeout } from '../terminal/flag-values.js';

/** Adds priority, resources and timeout. */
export function withJobFlags(command: Command): Command {
  return command
    .option('--priority <number>', 'higher starts first; may be negative (default: 0)', parseInteger)
    .option(
      '--uses <resource>',
      'hold a resource while it runs, such as gpu, gpu_gib=20 or cpu=4; may be repeated',
      addResources,
    )
    .option('--exclusive', 'run alone on this host')
    .option('--timeout <duration>', 'how long one attempt may run, such as 48h (default: no limit)', parseTimeout);
}

/** Adds `--after`, which collects its values, and `--run-if`. */
export function withDependencyFlags(command: Command): Command {
  const collect = (id: string, before: string[] = []): string[] => [...before, id];
  const runIf = new Option('--run-if <outcome>', 'with --after: the outcome that starts it; success by default');
  return command
    .option('--after <id>', 'start once this job has succeeded; may be repeated', collect)
    .addOption(runIf.choices(['success', 'failure', 'always']))
    .hook('preAction', () => {
      const flags = command.opts();
      if (flags['runIf'] !== undefined && flags['after'] === undefined)
        throw new CommandError(ExitCode.usage, '--run-if needs --after ID: the job whose outcome decides');
    });
}

/** Adds `--name` and `--step`. `others` names further flags of the command that cannot be combined with `--step`. */
export function withNameFlags(command: Command, stepHelp: string, others: readonly string[]): Command {
  const step = new Option('--step <name>', `wait for it as a step of the job that this runs in; ${stepHelp}`)
    // The command itself refuses a long name, because the step's job must learn of that.
    .argParser((text) => (isName(text, Number.POSITIVE_INFINITY) ? text : parseName(text, MAX_STEP_NAME_BYTES)))
    .conflicts(['after', 'priority', ...others]);
  const filling = others.includes('batch')
    ? ', unless it has {} for the line of --batch or the line number of --jsonl'
    : '';
  const nameHelp = `what lists and notifications call the job; a gateway's operator sees it${filling}`;
  return command.option('--name <name>', nameHelp, (text) => parseName(text, MAX_JOB_NAME_BYTES)).addOption(step);
}

function parseName(text: string, maxBytes: number): string {
  if (isName(text, maxBytes)) return text;
  throw new InvalidArgumentError(`Give 1 to ${maxBytes} bytes without control characters.`);
}

/** Parses an integer flag. Its range is checked later, where the value is used. @throws InvalidArgumentError */
export function parseInteger(text: string): number {
  if (!/^[+-]?\d{1,15}$/.test(text)) throw new InvalidArgumentError('Give a whole number.');
  return Number(text);
}

function addResources(list: string, before: Record<string, number> = {}): Record<string, number> {
  const entries = list.split(',').map((each): [string, number] => {
    const [, name, amount = '1'] = /^([^=\s]+)(?:=([1-9]\d{0,8}))?$/.exec(each.trim()) ?? [];
    if (name === undefined) throw new InvalidArgumentError('Write it like gpu or cpu=4.');
    return [name, Number(amount)];
  });
  return { ...before, ...Object.fromEntries(entries) };
}

/** Adds `--chunk`, which splits an encode into chunks, and the flags that send an encode to a gateway's runners. */
export function withDistributionFlags(command: Command): Command {
  const options = [
    new Option(
      '--chunk <duration>',
      'encode in resumable chunks of this length, or off (presets: 60s for over 10 minutes)',
    ).argParser(parseChunkSec),
    new Option('--gateway <url>', "encode on this gateway's runners").conflicts('unchecked'),
    new Option('--token-file <file>', 'with --gateway: its token (default: REELHOST_TOKEN, else that of "join")'),
    new Option('--ca-file <file>', 'with --gateway: the certificate of its private CA'),
    new Option('--org <name>', "with --gateway: use this organisation's runners"),
  ];
  for (const option of options) command.addOption(option.conflicts('task'));
  return command;
}
