/** What `reelhost status` says about the model relay. */
import type { BridgeStatus } from '../client/bridge-status.js';
import type { Trouble } from '../client/trouble.js';
import type { Colors } from '../terminal/terminal.js';

const SHOWN_MODELS = 3;

export function modelLines({ alive, model }: BridgeStatus, colors: Colors): string[] {
  if (!alive || model === undefined) return [];
  const { url, serverKind, models, concurrency, active, waiting = 0, served, failed, refused } = model;
  if (model.isUnused === true) {
    return ['', `${colors.bold('model')}     ${url}, not shared: a reelhost gateway relays no requests`];
  }
  const more = models.length > SHOWN_MODELS ? ` and ${models.length - SHOWN_MODELS} more` : '';
  const queued = waiting > 0 ? `, ${waiting} waiting` : '';
  return [
    '',
    `${colors.bold('model')}     ${url}${serverKind === null ? '' : ` (${serverKind})`}, ${active} of ${concurrency} busy${queued}`,
    `          offers ${models.slice(0, SHOWN_MODELS).join(', ') || 'no model'}${more}`,
    `          requests: ${served} served, ${failed} failed, ${refused} refused`,
  ];
}

/** Jobs run without the server, so the host stays healthy. */
export function modelWarnings({ alive, model }: BridgeStatus): Trouble[] {
  if (!alive || model === undefined || model.isUnused === true) return [];
  const troubles: Trouble[] = [];
  if (model.problem !== null) {
    const message = `the model server at ${model.url}: ${model.problem}`;
    const fix = 'start the server, or correct [model]; then it is offered automatically';
    troubles.push({ code: 'model_unreachable', message, fix });
  }
  if (model.unloadProblem !== undefined) {
    const message = `the unload command of [model] ${model.unloadProblem}`;
    troubles.push({ code: 'model_unload_failed', message, fix: 'run it in a terminal to see why' });
  }
  return troubles;
}
