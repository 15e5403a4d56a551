/**
 * The entry point of the Bencher state machine. A step applies the input, checks the deadlines, advances a shutdown,
 * sends the due messages and dials, in that order.
 */
import { readServerMessage } from '@reelhost/bencher-protocol';
import { BENCHMARK_TASK } from '@reelhost/daemon/tasks/benchmark';
import type { LinkEvent } from '../../../core/link.js';
import { trackHost } from '../../../core/step-context.js';
import type { UpstreamInput, UpstreamStep } from '../../../core/upstream.js';
import { received, sendWhenDue } from './channel.js';
import * as connection from './connection.js';
import { advanceDrain, stopRequested } from './draining.js';
import * as job from './job.js';
import { pauseChanged } from './pause.js';
import { hostProbed } from './polling.js';
import { openLink, type State, type StepContext } from './state.js';
import { versionAnswered } from './version.js';

/**
 * Applies one input to `state`, and returns the rows to commit and the effects to carry out. `now` must never go back,
 * and `random` is in [0, 1).
 */
export function step(state: State, input: UpstreamInput, now: number, random: number): UpstreamStep {
  const context: StepContext = { state, now, random, rows: [], effects: [] };
  if (state.ended) return context;
  if (!('generation' in input)) applyLocal(context, input);
  else if (input.generation === state.generation && state.link.phase !== 'down') applyLink(context, input);
  connection.expire(context);
  job.expire(context);
  advanceDrain(context);
  const link = openLink(state);
  if (link !== null) sendWhenDue(context, link);
  if (!state.ended) connection.dialWhenDue(context);
  return context;
}

function applyLink(context: StepContext, event: LinkEvent): void {
  switch (event.kind) {
    case 'linkUpgraded':
      return connection.upgraded(context, event.skewMs);
    case 'linkFailed':
      return connection.lost(context, event.message, (event.rateLimitedSec ?? 0) * 1_000);
    case 'linkClosed':
      return connection.closed(context, event.code, event.reason);
    case 'pongReceived':
      return connection.frameReceived(context);
    case 'textReceived': {
      connection.frameReceived(context);
      const link = openLink(context.state);
      if (link !== null) received(context, link, readServerMessage(event.data));
      return;
    }
    case 'httpAnswered': {
      const link = openLink(context.state);
      if (link !== null) versionAnswered(context, link, event.reply, event.wallMs);
      return;
    }
    case 'linkPressed':
    case 'linkReceiving':
    case 'binaryReceived':
      return;
  }
}

/**
 * Handles an input that does not come from the link. Events of sessions and ops never occur, because the Bencher runner
 * opens no session.
 */
function applyLocal(context: StepContext, input: Exclude<UpstreamInput, LinkEvent>): void {
  const { state } = context;
  trackHost(context, input);
  switch (input.kind) {
    case 'brokerConnected':
      return job.submit(context);
    case 'hostProbed':
      return hostProbed(context, input.isBusy);
    case 'runtimesChanged':
      state.hasExecutor = input.runtimes.some(({ tasks }) => BENCHMARK_TASK in tasks);
      state.isExecutorPaused = !input.runtimes.some(({ tasks, paused }) => BENCHMARK_TASK in tasks && !paused);
      return;
    case 'taskProgressed':
      return job.progressed(context, input.id, input.progress.stage);
    case 'taskSettled':
      return job.settled(context, input.id, input.outcome);
    case 'pauseChanged':
      return pauseChanged(context, input);
    case 'stopRequested':
      return stopRequested(context, input.reason);
  }
}
