/** What the host's owner is shown of a job. The texts come from the gateway, so they are bounded and printable. */
import { printable } from '@reelhost/reelbolt-protocol';
import type { JobNames } from '../../../core/work.js';
import type { Assignment } from './state.js';

/** UTF-16 units of a name. Two such names always fit the labels of a session. */
const MAX_NAME_LENGTH = 200;

export function namesOf({ display = {}, orgId }: Assignment): JobNames {
  const name = display.jobName || [display.projectName, display.workflowName].filter(Boolean).join(' · ');
  const org = display.workspaceName || orgId;
  return { ...(name && { name: bounded(name) }), ...(org && { org: bounded(org) }) };
}

function bounded(text: string): string {
  return printable(text.slice(0, MAX_NAME_LENGTH));
}
