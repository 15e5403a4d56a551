/** A step in progress, and the inputs that mean the same to every upstream. */
import type { JournalRow, LogFields, LogOrder, StatusView, UpstreamInput, UpstreamOrder } from './upstream.js';

export type TurnOf<State> = {
  readonly state: State;
  readonly now: number;
  readonly random: number;
  readonly rows: JournalRow[];
  readonly orders: UpstreamOrder[];
};

/** `lowSpace` is the free bytes while they are below the host's reserve. */
export type HostState = { broker: StatusView['broker']; lowSpace: number | null; paused: boolean };

export function log(turn: TurnOf<unknown>, level: LogOrder['level'], event: string, fields: LogFields = {}): void {
  turn.orders.push({ kind: 'log', level, event, fields });
}

/** Records and logs a change of the broker, the free space or the pause. Ignores other inputs. */
export function trackHost(turn: TurnOf<HostState>, input: UpstreamInput): void {
  const { state } = turn;
  switch (input.kind) {
    case 'brokerConnected':
      log(turn, 'info', 'broker.connected');
      state.broker = 'ready';
      return;
    case 'brokerLost':
      if (state.broker !== 'absent') log(turn, 'warn', 'broker.lost');
      state.broker = 'absent';
      return;
    case 'brokerWedged':
      log(turn, 'error', input.isFull ? 'broker.full' : 'broker.wedged');
      state.broker = input.isFull ? 'full' : 'wedged';
      return;
    case 'spaceChanged':
      if ((input.lowSpace === null) !== (state.lowSpace === null)) {
        log(turn, 'warn', input.lowSpace === null ? 'space.enough' : 'space.low', { freeBytes: input.lowSpace });
      }
      state.lowSpace = input.lowSpace;
      return;
    case 'pauseChanged':
      if (state.paused !== input.paused) log(turn, 'info', input.paused ? 'bridge.paused' : 'bridge.resumed');
      state.paused = input.paused;
      return;
  }
}
