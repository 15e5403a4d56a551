/**
 * Declares the context in which an upstream handles one input: its state, the time, and the rows and effects that it
 * produces. Also handles the inputs about the host, which every upstream treats alike.
 */
import type { JournalRow, LogEffect, LogFields, StatusView, UpstreamEffect, UpstreamInput } from './upstream.js';

export type StepContextOf<State> = {
  readonly state: State;
  readonly now: number;
  readonly random: number;
  readonly rows: JournalRow[];
  readonly effects: UpstreamEffect[];
};

/** `lowSpace` is the number of free bytes on the disk while the broker reports low disk space, and otherwise null. */
export type HostState = { broker: StatusView['broker']; lowSpace: number | null; paused: boolean };

export function log(
  context: StepContextOf<unknown>,
  level: LogEffect['level'],
  event: string,
  fields: LogFields = {},
): void {
  context.effects.push({ kind: 'log', level, event, fields });
}

/** Records and logs a change of the broker, the free space or the pause. Ignores other inputs. */
export function trackHost(context: StepContextOf<HostState>, input: UpstreamInput): void {
  const { state } = context;
  switch (input.kind) {
    case 'brokerConnected':
      log(context, 'info', 'broker.connected');
      state.broker = 'ready';
      return;
    case 'brokerLost':
      if (state.broker !== 'absent') log(context, 'warn', 'broker.lost');
      state.broker = 'absent';
      return;
    case 'brokerWedged':
      log(context, 'error', input.isFull ? 'broker.full' : 'broker.wedged');
      state.broker = input.isFull ? 'full' : 'wedged';
      return;
    case 'spaceChanged':
      if ((input.lowSpace === null) !== (state.lowSpace === null)) {
        log(context, 'warn', input.lowSpace === null ? 'space.enough' : 'space.low', { freeBytes: input.lowSpace });
      }
      state.lowSpace = input.lowSpace;
      return;
    case 'pauseChanged':
      if (state.paused !== input.paused) log(context, 'info', input.paused ? 'bridge.paused' : 'bridge.resumed');
      state.paused = input.paused;
      return;
  }
}
