/** Derives the names that the owner sees for a job. They come from the gateway, so they are cut and made printable. */
import { printable } from '@reelhost/reelbolt-protocol';
import type { JobNames } from '../../../core/work.js';
import type { Assignment } from './state.js';

/** The longest name, in UTF-16 units. Two such names always fit into the labels of a session. */
const MAX_NAME_LENGTH = 200;

export function namesOf({ display = {}, orgId }: Assignment): JobNames {
  const name = display.jobName || [display.projectName, display.workflowName].filter(Boolean).join(' · ');
  const org = display.workspaceName || orgId;
  return { ...(name && { name: bounded(name) }), ...(org && { org: bounded(org) }) };
}

function bounded(text: string): string {
  return printable(text.slice(0, MAX_NAME_LENGTH));
}
