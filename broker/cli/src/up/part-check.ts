/**
 * Asks each part whether it could start, and starts nothing. Our programs check their own flags and files (`--check`),
 * so the command has no copy of their rules.
 */
import { programProblem } from '@reelhost/daemon/internal';
import { fieldsOf, textOf } from '../client/json-fields.js';
import type { PartPlan } from '../config/part.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { runShort } from '../short-program.js';

const ANSWER_WITHIN_MS = 20_000;

/** One sentence for each part that could not start. */
export async function checkParts(plans: readonly PartPlan[]): Promise<string[]> {
  // The processes of one block are all the same.
  const kinds = new Map(
    plans.map((plan) => [JSON.stringify([plan.file, plan.args, plan.workingDir, plan.env['PATH']]), plan]),
  );
  const faults = await Promise.all([...kinds.values()].map(faultOf));
  return faults.filter((fault) => fault !== null);
}

/** @throws CommandError badConfig, which lists every part that could not start */
export async function requireStartable(file: string, plans: readonly PartPlan[]): Promise<void> {
  const faults = await checkParts(plans);
  if (faults.length > 0) throw new CommandError(ExitCode.badConfig, `${file} is invalid:\n  ${faults.join('\n  ')}`);
}

async function faultOf(plan: PartPlan): Promise<string | null> {
  const fault = missingProgram(plan) ?? (plan.isOurs ? (await askProgram(plan))?.reason : null);
  return fault == null ? null : `${plan.name}: ${fault}`;
}

/** Why a program of ours cannot start. */
export interface Refusal {
  /** The code in its log; empty for a wrong flag. */
  readonly code: string;
  readonly reason: string;
}

/** Runs a program of ours with `--check`; null when it could start. */
export async function askProgram(
  program: Pick<PartPlan, 'file' | 'args'> & { env: NodeJS.ProcessEnv; workingDir?: string | undefined },
): Promise<Refusal | null> {
  const { file, args, env, workingDir: cwd = '.' } = program;
  // What follows `--` is a task's own command.
  const end = args.includes('--') ? args.indexOf('--') : args.length;
  const checking = [...args.slice(0, end), '--check', ...args.slice(end)];
  const { failure, stderr } = await runShort(file, checking, { env, cwd, timeout: ANSWER_WITHIN_MS });
  if (failure === undefined) return null;
  const lines = stderr.trim().split('\n');
  const usage = lines[0]?.replace(/^(?:error|reelhost): /, '');
  return refusalIn(lines.at(-1) ?? '') ?? { code: '', reason: usage || failure };
}

function refusalIn(line: string): Refusal | null {
  try {
    const { code, reason } = fieldsOf(JSON.parse(line));
    return { code: textOf(code) ?? '', reason: textOf(reason) ?? line };
  } catch {
    return null;
  }
}

/** Why the part's program cannot be started; null if it can. */
export function missingProgram({ file, env, workingDir }: PartPlan): string | null {
  return programProblem(file, env['PATH'], workingDir);
}
