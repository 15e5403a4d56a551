/** Warns of `insecure_dev`, which an owner may not have chosen, because `join` of release 0.15.0 wrote it. */
import type { UpConfig } from './config.js';

export function insecureDevWarnings({ bridge, file }: UpConfig): { message: string; fix: string }[] {
  if (bridge?.enabled !== true || !bridge.insecure_dev) return [];
  const message =
    "with insecure_dev, the gateway's jobs can reach every loopback port of this host, and ffmpeg may run without a sandbox";
  const { protocol, host } = new URL(bridge.gateway ?? 'wss://none');
  const example = protocol === 'ws:' ? `http://${host}` : 'http://127.0.0.1:9000';
  const store = `name a store on loopback in the file's first line, as in allow_stores = ["${example}"]`;
  return [{ message, fix: `remove that key from ${file}, ${store}, and run "reelhost reload"` }];
}
