/** Warns at `submit` if the job will run with an older configuration or script than the one on the disk. */
import { answersSoon } from '@reelhost/daemon/fs/disk-wait';
import { enclosingJob } from '../client/caller/enclosing-job.js';
import { editedScriptWarnings } from '../client/health/edited-scripts.js';
import { configChanged } from '../client/health/part-troubles.js';
import { printSetupWarnings } from '../client/health/setup-warnings.js';
import type { Trouble } from '../client/health/trouble.js';
import { isUpAlive, type UpStatus } from '../client/state-dir/status-file.js';
import { editedFile } from '../config/config-source.js';
import { LOCAL_HOST } from '../config/local-host-config.js';
import type { TaskFacts } from './task-host.js';

export async function warnOfUnappliedEdits({ up, parts, isNamed }: TaskFacts): Promise<void> {
  // Skip an unknown task, whose own warning advises a reload. Skip a stopping host too, because its next start reads
  // the configuration and the scripts again.
  if (!isNamed || up === null || up.stopping === true || !isUpAlive(up)) return;
  // Inside a job these warnings are never printed, so do not spend time reading the configuration and the scripts.
  if (enclosingJob() !== undefined) return;
  const warnings = await Promise.all([editedConfigWarnings(up), editedScriptWarnings(up, parts)]);
  printSetupWarnings(warnings.flat());
}

async function editedConfigWarnings({ config, source }: UpStatus): Promise<Trouble[]> {
  // Skip a host that was started on demand, because `submit` has just reloaded it if its file had changed.
  if (config === LOCAL_HOST || source === undefined) return [];
  const file = (await answersSoon(source.file)) ? editedFile(source) : undefined;
  return file === undefined ? [] : [configChanged(file)];
}
