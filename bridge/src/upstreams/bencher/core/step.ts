/** The one function that changes the state. Order: the input → deadlines → shutdown → messages → dialling. */
import { readServerMessage } from '@reelhost/bencher-protocol';
import { BENCHMARK_TASK } from '@reelhost/daemon/benchmark';
import type { LinkEvent } from '../../../core/link.js';
import { trackHost } from '../../../core/turn.js';
import type { UpstreamInput, UpstreamStep } from '../../../core/upstream.js';
import { received, speak } from './channel.js';
import * as connection from './connection.js';
import { drainOn, stopRequested } from './draining.js';
import * as job from './job.js';
import { pauseChanged } from './pause.js';
import { hostProbed } from './polling.js';
import { openLink, type State, type Turn } from './state.js';
import { versionAnswered } from './version.js';

/** `now` never goes back; `random` is in [0, 1). */
export function step(state: State, input: UpstreamInput, now: number, random: number): UpstreamStep {
  const turn: Turn = { state, now, random, rows: [], orders: [] };
  if (state.ended) return turn;
  if (!('generation' in input)) applyLocal(turn, input);
  else if (input.generation === state.generation && state.link.phase !== 'down') applyLink(turn, input);
  connection.expire(turn);
  job.expire(turn);
  drainOn(turn);
  const link = openLink(state);
  if (link !== null) speak(turn, link);
  if (!state.ended) connection.dialWhenDue(turn);
  return turn;
}

function applyLink(turn: Turn, event: LinkEvent): void {
  switch (event.kind) {
    case 'linkUpgraded':
      return connection.upgraded(turn, event.skewMs);
    case 'linkFailed':
      return connection.lost(turn, event.message, (event.rateLimitedSec ?? 0) * 1_000);
    case 'linkClosed':
      return connection.closed(turn, event.code, event.reason);
    case 'pongReceived':
      return connection.heard(turn);
    case 'textReceived': {
      connection.heard(turn);
      const link = openLink(turn.state);
      if (link !== null) received(turn, link, readServerMessage(event.data));
      return;
    }
    case 'httpAnswered': {
      const link = openLink(turn.state);
      if (link !== null) versionAnswered(turn, link, event.reply, event.wallMs);
      return;
    }
    case 'linkPressed':
    case 'linkReceiving':
    case 'binaryReceived':
      return;
  }
}

/** This upstream opens no session, so the events of sessions and ops do not occur. */
function applyLocal(turn: Turn, input: Exclude<UpstreamInput, LinkEvent>): void {
  const { state } = turn;
  trackHost(turn, input);
  switch (input.kind) {
    case 'brokerConnected':
      return job.submit(turn);
    case 'hostProbed':
      return hostProbed(turn, input.isBusy);
    case 'runtimesChanged':
      state.hasExecutor = input.runtimes.some(({ tasks }) => BENCHMARK_TASK in tasks);
      return;
    case 'taskProgressed':
      return job.progressed(turn, input.id, input.progress.stage);
    case 'taskSettled':
      return job.settled(turn, input.id, input.outcome);
    case 'pauseChanged':
      return pauseChanged(turn, input);
    case 'stopRequested':
      return stopRequested(turn, input.reason);
  }
}
