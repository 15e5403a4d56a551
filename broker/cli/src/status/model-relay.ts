/** What `reelhost status` says about the model relay. */
import type { BridgeStatus } from '../client/bridge-status.js';
import type { Trouble } from '../client/trouble.js';
import type { Colors } from '../terminal/terminal.js';

const SHOWN_MODELS = 3;

export function modelLines({ alive, model }: BridgeStatus, colors: Colors): string[] {
  if (!alive || model === undefined) return [];
  const { url, serverKind, models, concurrency, active, served, failed, refused } = model;
  if (model.isUnused === true) {
    return ['', `${colors.bold('model')}     ${url}, not shared: a reelhost gateway relays no requests`];
  }
  const more = models.length > SHOWN_MODELS ? ` and ${models.length - SHOWN_MODELS} more` : '';
  return [
    '',
    `${colors.bold('model')}     ${url}${serverKind === null ? '' : ` (${serverKind})`}, ${active} of ${concurrency} busy`,
    `          offers ${models.slice(0, SHOWN_MODELS).join(', ') || 'no model'}${more}`,
    `          requests: ${served} served, ${failed} failed, ${refused} refused`,
  ];
}

/** Jobs run without the server, so the host stays healthy. */
export function modelWarnings({ alive, model }: BridgeStatus): Trouble[] {
  if (!alive || model?.problem == null || model.isUnused === true) return [];
  const message = `the model server at ${model.url}: ${model.problem}`;
  return [
    { code: 'model_unreachable', message, fix: 'start the server, or correct [model]; then it is offered by itself' },
  ];
}
