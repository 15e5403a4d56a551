/** A gateway with a private CA, and its one runner, in the folder of a `ChunkHost`. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { get } from 'node:https';
import { json } from 'node:stream/consumers';
import { type DaemonProcess, type Scope, spawnReelhost } from '@reelhost/fixtures/harness';
import { type ChunkHost, PATIENT } from './chunk-host.js';

export class ChunkFleet {
  #runner: DaemonProcess | undefined;

  private constructor(
    private readonly scope: Scope,
    private readonly host: ChunkHost,
    readonly gateway: DaemonProcess,
    readonly url: string,
  ) {}

  static async start(scope: Scope, host: ChunkHost): Promise<ChunkFleet> {
    const args = ['gateway', '--port', '0', '--tls-own', '--public-host', '127.0.0.1', '--state-dir', host.path('g')];
    const gateway = spawnReelhost(scope, args, { env: { REELHOST_HOME: host.path('r') } });
    return new ChunkFleet(scope, host, gateway, String((await gateway.event('gateway.ready', PATIENT))['url']));
  }

  /** For `run` and `watch`, without the token. */
  get flags(): string {
    return `--gateway ${this.url} --ca-file ${this.host.path('g/authority.pem')}`;
  }

  get token(): string {
    return readFileSync(this.host.path('g/internal-token'), 'utf8').trim();
  }

  connectRunner(): void {
    const env = { REELHOST_HOME: this.host.path('r') };
    this.#runner ??= spawnReelhost(this.scope, ['up', '--config', this.host.path('g/worker.toml')], { env });
  }

  /** The gateway's jobs or its stored files. */
  async list(what: 'jobs' | 'files'): Promise<Record<string, unknown>[]> {
    const ca = readFileSync(this.host.path('g/authority.pem'));
    const headers = { authorization: `Bearer ${this.token}` };
    const address = `${this.url}/internal/v1/${what}${what === 'files' ? '?prefix=' : ''}`;
    const [response] = await once(get(address, { ca, headers }), 'response');
    return ((await json(response)) as Record<typeof what, Record<string, unknown>[]>)[what];
  }
}
