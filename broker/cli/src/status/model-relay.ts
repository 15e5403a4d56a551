/** Formats the lines and warnings of `reelhost status` about the model relay. */

import type { Trouble } from '../client/health/trouble.js';
import type { BridgeStatus } from '../client/state-dir/bridge-status.js';
import type { Colors } from '../terminal/terminal.js';

const SHOWN_MODELS = 3;
const KEY_FIX = "api_key_file in [model] must name a file with the server's key";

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

/** Reports the relay's problems. They are only warnings, because jobs run without the model server. */
export function modelWarnings({ alive, model }: BridgeStatus): Trouble[] {
  if (!alive || model === undefined || model.isUnused === true) return [];
  const troubles: Trouble[] = [];
  if (model.problem !== null) {
    const message = `the model server at ${model.url}: ${model.problem}`;
    const fix = model.isKeyRejected ? KEY_FIX : 'start the server, or correct [model]';
    troubles.push({ code: 'model_unreachable', message, fix: `${fix}; then it is offered automatically` });
  } else if (model.isKeyRejected === true) {
    const message = `the model server at ${model.url} rejected a request: it wants a valid API key`;
    troubles.push({ code: 'model_key_rejected', message, fix: `${KEY_FIX}; the next answer ends this warning` });
  }
  if (model.unloadProblem !== undefined) {
    const message = `the unload command of [model] ${model.unloadProblem}`;
    troubles.push({ code: 'model_unload_failed', message, fix: 'run it in a terminal to see why' });
  }
  return troubles;
}
