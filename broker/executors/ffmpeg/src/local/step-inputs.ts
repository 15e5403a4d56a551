/** Records which files an encode reads if it is a step, because its result may be replayed after they have changed. */
import { noteInputMarks } from '@reelhost/daemon/encodes/input-marks';
import type { JobDisks } from './job-disks.js';
import { realPath } from './local-names.js';
import { absolute } from './named-paths.js';
import type { LocalJob, PreparedCommand } from './own-command.js';

/** @param scratch the folder of the rewritten copies of lists and filter scripts, which stand for the user's files */
export function noteInputs(job: LocalJob, { verdict, renamed }: PreparedCommand, scratch: string): void {
  if (!isStep(job)) return;
  const paths = verdict.inputs.map((name) => {
    const path = realPath(renamed.names, name);
    return path.startsWith(`${scratch}/`) ? absolute(renamed.typed.get(name) ?? path, job.order.cwd) : path;
  });
  noteInputMarks(job.stateDir, job.context.jobId, paths);
}

/** Of a command that was not validated, only the files after `-i` are known. */
export async function noteUncheckedInputs(job: LocalJob, disks: JobDisks): Promise<void> {
  if (!isStep(job)) return;
  const { argv, cwd } = job.order;
  const paths = argv.filter((_, at) => argv[at - 1] === '-i').map((name) => absolute(name, cwd));
  await disks.wait(paths);
  noteInputMarks(job.stateDir, job.context.jobId, paths);
}

function isStep({ order, context }: LocalJob): boolean {
  return context.stepRules?.stable_id !== undefined && order.step === undefined;
}
