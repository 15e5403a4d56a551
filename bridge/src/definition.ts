/** Declares how a remote protocol plugs into the bridge. Each folder in ./upstreams exports one definition. */
import type { CheckResult } from '@reelhost/daemon/host/host-check';
import type { BridgeStatusFile, HOST_FILES } from '@reelhost/daemon/host/host-files';
import type { Command } from 'commander';
import type { Upstream } from './core/upstream.js';
import type { DialOptions, Endpoint } from './link/socket-link.js';
import type { ModelTarget } from './model/model-target.js';

export type UpstreamDefinition = {
  /** The protocol's name. It is the value of `--protocol`, and also names the broker queue for the protocol's jobs. */
  readonly protocol: string;
  /**
   * Each protocol has its own `<stem>.sqlite`, `<stem>.lock` and status file, so several can share a state directory.
   */
  readonly files: { readonly stem: string; readonly status: keyof typeof HOST_FILES };
  /** Whether the upstream writes rows that are valid `FOREVER`. Only then does its journal flush each commit. */
  readonly rowsOutliveBoot: boolean;
  /** Adds the protocol's own flags to the common ones. */
  readonly declare: (command: Command) => void;
  /** Validates the parsed flags and the files that they name. @throws ConfigError */
  readonly configure: (command: Command) => ConfiguredUpstream;
  /**
   * Runs the protocol's checks for `reelhost doctor`, once the server is reachable. The checks must not take a job.
   * `skewMs` is the local clock minus the server's. `dial` returns the connection options, or throws ConfigError.
   */
  readonly check: (server: { skewMs: number | null; dial: () => DialOptions }) => Promise<CheckResult[]>;
};

export type ConfiguredUpstream = {
  readonly endpoint: Endpoint;
  readonly identity: Pick<BridgeStatusFile, 'kind' | 'name'>;
  /** The owner's model server, if the protocol relays requests to one. */
  readonly model?: ModelTarget | undefined;
  readonly create: (start: UpstreamStart) => Upstream;
};

export type UpstreamStart = {
  /** The journal's rows that are still valid. */
  readonly rows: readonly string[];
  readonly paused: boolean;
  readonly now: number;
  readonly version: string;
};
