/** Warns at `submit` if the job will run with an older configuration or script than the one on the disk. */
import { editedScriptWarnings } from '../client/edited-scripts.js';
import { configChanged } from '../client/part-troubles.js';
import { printSetupWarnings } from '../client/setup-warnings.js';
import { isUpAlive } from '../client/status-file.js';
import { hasOtherText } from '../config/config-source.js';
import type { TaskFacts } from './task-host.js';

export async function warnOfUnappliedEdits({ up, parts, isNamed }: TaskFacts): Promise<void> {
  // An unknown task has its own advice to reload. The jobs of a stopping host wait for a start that reads both files.
  if (!isNamed || up === null || up.stopping === true || !isUpAlive(up)) return;
  if (up.source !== undefined && hasOtherText(up.source) === true) printSetupWarnings([configChanged(up.source)]);
  printSetupWarnings(await editedScriptWarnings(up, parts));
}
