/** Defines the dependencies that the driver's components share, such as the open connections and the core. */
import type { Logger } from '@reelhost/daemon/log/daemon-log';
import type { Engine, Input, Settings } from './core/index.js';
import type { Connection } from './socket/connection.js';

export interface Connections {
  readonly engine: Engine;
  readonly settings: Settings;
  readonly log: Logger;
  readonly open: ReadonlyMap<number, Connection>;
  /** The connections whose remaining requests wait for a later commit batch. The driver does not read from them. */
  readonly held: ReadonlySet<Connection>;
  /** Passes an input to the core with the current time, and schedules a commit batch. */
  readonly take: (input: Input) => void;
}
