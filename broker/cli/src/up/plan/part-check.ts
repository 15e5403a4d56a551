/**
 * Checks whether each component could start, without starting it. Watches and tasks are checked in this process. Our
 * other programs check their own flags and files (`--check`), so the CLI needs no copy of their rules.
 */
import { programProblem } from '@reelhost/daemon/platform/programs';
import { environmentOf, type PartPlan } from '../../config/part.js';
import { fieldsOf, textOf } from '../../core/json-fields.js';
import { CommandError, ExitCode } from '../../exit-codes.js';
import { runShort } from '../../short-program.js';
import { printNotice } from '../../terminal/terminal.js';
import { settingsProblem } from './settings-check.js';

const ANSWER_WITHIN_MS = 20_000;
/** The number of parallel checks is limited, because each is a Node process. */
const CHECKS_AT_ONCE = 4;

/** The {@link Refusal.code} of a program that has not answered. That says nothing about its flags and files. */
export const UNANSWERED = 'check_timeout';
const SILENT: Refusal = {
  code: UNANSWERED,
  reason: `not checked, because it gave no answer within ${ANSWER_WITHIN_MS / 1_000} s; the host may be busy`,
};

/** Returns one sentence for each component that could not start, except those of drop-ins; see drop-in-check.ts. */
export async function checkParts(
  plans: readonly PartPlan[],
  warn: (text: string, part: string) => void = (text) => printNotice(`warning: ${text}`),
  beginWithinMs = Number.POSITIVE_INFINITY,
): Promise<string[]> {
  const own = plans.filter(({ definedIn }) => definedIn === undefined);
  return (await findPartFaults(own, warn, beginWithinMs)).map(({ text }) => text);
}

/**
 * Returns each component that could not start, with a sentence that says why.
 * @param warn receives one sentence for each component that could not be checked
 * @param beginWithinMs after this time no further program is run
 */
export async function findPartFaults(
  plans: readonly PartPlan[],
  warn: (text: string, part: string) => void,
  beginWithinMs: number,
): Promise<{ readonly plan: PartPlan; readonly text: string }[]> {
  const until = performance.now() + beginWithinMs;
  // Check identical commands only once, such as those of several processes of one `[[executor]]` block.
  const kinds = new Map(
    plans.map((plan) => [
      JSON.stringify([plan.file, plan.args, plan.settings, plan.workingDir, plan.env['PATH'], plan.definedIn]),
      plan,
    ]),
  );
  const refusals = new Map<PartPlan, Refusal | null>();
  const unchecked = kinds.values();
  const checkInTurn = async (): Promise<void> => {
    for (const plan of unchecked) refusals.set(plan, await refusalOf(plan, performance.now() > until));
  };
  await Promise.all(Array.from({ length: CHECKS_AT_ONCE }, checkInTurn));
  const faults: { plan: PartPlan; text: string }[] = [];
  for (const plan of kinds.values()) {
    const refusal = refusals.get(plan);
    if (refusal?.code === UNANSWERED) warn(`${plan.name}: ${refusal.reason}`, plan.name);
    else if (refusal != null) faults.push({ plan, text: `${plan.name}: ${refusal.reason}` });
  }
  return faults;
}

/** @throws CommandError badConfig, which lists every component that could not start */
export async function requireStartable(
  file: string,
  plans: readonly PartPlan[],
  warn?: (text: string, part: string) => void,
  beginWithinMs?: number,
): Promise<void> {
  const faults = await checkParts(plans, warn, beginWithinMs);
  if (faults.length > 0) throw new CommandError(ExitCode.badConfig, `${file} is invalid:\n  ${faults.join('\n  ')}`);
}

async function refusalOf(plan: PartPlan, isLate: boolean): Promise<Refusal | null> {
  const missing = missingProgram(plan);
  if (missing !== null) return { code: '', reason: missing };
  const late = { code: UNANSWERED, reason: 'not checked, because the other checks took too long' };
  // A late check still finds the faults that need no disk.
  const signal = isLate ? AbortSignal.abort() : AbortSignal.timeout(ANSWER_WITHIN_MS);
  try {
    const reason = await settingsProblem(plan, signal);
    if (reason !== undefined) return reason === null ? null : { code: '', reason };
  } catch (error) {
    if (!signal.aborted) return { code: '', reason: (error as Error).message };
    return isLate ? late : SILENT;
  }
  if (!plan.isOurs) return null;
  return isLate ? late : askProgram({ ...plan, env: environmentOf(plan) });
}

/** Why a program of ours cannot start. */
export interface Refusal {
  /** The error code in the program's log. Empty for a wrong flag. */
  readonly code: string;
  readonly reason: string;
}

/** Runs a program of ours with `--check`. Returns null if it could start. */
export async function askProgram(
  program: Pick<PartPlan, 'file' | 'args'> & { env: NodeJS.ProcessEnv; workingDir?: string | undefined },
): Promise<Refusal | null> {
  const { file, args, env, workingDir: cwd = '.' } = program;
  const { failure, stderr, timedOut } = await runShort(file, [...args, '--check'], {
    env,
    cwd,
    timeout: ANSWER_WITHIN_MS,
  });
  if (failure === undefined) return null;
  if (timedOut === true) return SILENT;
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

/** Returns why the component's program cannot be started, or null if it can. */
export function missingProgram({ file, env, workingDir }: PartPlan): string | null {
  return programProblem(file, env['PATH'], workingDir);
}
