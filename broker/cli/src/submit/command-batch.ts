/** Builds one command for each line of the file of `submit --batch`, and validates all before any is submitted. */
import { raw } from '@reelhost/sdk';
import { CommandError, ExitCode } from '../exit-codes.js';
import { printNotice } from '../terminal/terminal.js';
import { type CommandFlags, commandEnvironment, commandOf } from './command-job.js';
import { LINE_PLACEHOLDER, mapLines, splitWords } from './command-list.js';
import { filledName } from './default-job-name.js';
import type { EnvFlags } from './job-variables.js';
import type { Input, Order } from './order-writer.js';

/**
 * @param words the command after `--`, which may be empty
 * @returns the jobs, and the environment that they share
 * @throws CommandError usage
 */
export function commandBatch(
  text: string,
  words: readonly string[],
  env: EnvFlags,
  flags: CommandFlags & { readonly name?: string | undefined },
): { readonly inputs: readonly Input[]; readonly environment: Order['environment'] } {
  const hasPlaceholder = (texts: readonly string[]): boolean => texts.some((each) => each.includes(LINE_PLACEHOLDER));
  const isInEnv = hasPlaceholder(Object.values(env.templates));
  const isTemplate = isInEnv || hasPlaceholder(words);
  if (!isTemplate && hasPlaceholder(flags.outputs ?? []))
    throw new CommandError(ExitCode.usage, '--outputs can have {} only if the command or --env has it too');
  const environment = commandEnvironment(env);
  const warnings = new Set<string>();
  const args = raw('{}');
  const inputs = mapLines(text, (content, line): Input | undefined => {
    const fill = (each: string): string => each.split(LINE_PLACEHOLDER).join(content);
    const added = isTemplate ? [] : splitWords(content);
    if (!isTemplate && added.length === 0) return undefined;
    if (words.length === 0 && /^\w+=/.test(added[0] ?? ''))
      throw new CommandError(ExitCode.usage, 'to set a variable, begin the line with: env NAME=VALUE');
    // Reject a line with braces if it goes into an `--env` value, where the executor would take them for placeholders.
    if (isInEnv && /[{}]/.test(content)) throw new CommandError(ExitCode.usage, 'a value for --env cannot have braces');
    const templates = Object.fromEntries(Object.entries(env.templates).map(([name, value]) => [name, fill(value)]));
    const outputs = flags.outputs && { outputs: flags.outputs.map(fill) };
    const argv = [...words.map(fill), ...added];
    const command = commandOf(argv, { ...env, templates }, { ...flags, ...outputs }, (text) => warnings.add(text));
    const own = { command, ...(isInEnv && { environment: { ...environment, templates } }) };
    return { args, line, name: filledName(flags.name, content), own };
  });
  for (const warning of warnings) printNotice(warning);
  return { inputs, environment };
}
