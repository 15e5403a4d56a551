/** All that the bridge knows of a remote protocol. Each folder in ./upstreams exports one definition. */
import type { CheckResult } from '@reelhost/daemon/host-check';
import type { BridgeStatusFile, HOST_FILES } from '@reelhost/daemon/host-files';
import type { Command } from 'commander';
import type { Upstream } from './core/upstream.js';
import type { DialOptions, Endpoint } from './link/socket-link.js';
import type { ModelTarget } from './model/model-target.js';

export type UpstreamDefinition = {
  /** The value of `--protocol`, and the name of its queue at the broker. */
  readonly protocol: string;
  /** Its files are `<stem>.sqlite`, `<stem>.lock` and the status file, so that protocols can share a state directory. */
  readonly files: { readonly stem: string; readonly status: keyof typeof HOST_FILES };
  /** Whether it writes rows that are valid `FOREVER`. Only then does its journal flush each commit. */
  readonly rowsOutliveBoot: boolean;
  /** Adds its flags to those that all protocols have. */
  readonly declare: (command: Command) => void;
  /** Validates the parsed flags and the files that they name. @throws ConfigError */
  readonly configure: (command: Command) => ConfiguredUpstream;
  /**
   * What `reelhost doctor` checks once the server is reachable. Must not take a job. `skewMs` is the local clock minus
   * the server's. `dial` throws ConfigError.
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
