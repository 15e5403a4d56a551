/**
 * Tells whether the container engine has killed a container and then gone away, as Docker does when it shuts down. The
 * exit code cannot show that, because the memory limit, `docker kill` or the program itself can cause the same one.
 */
import type { Readable } from 'node:stream';
import type { Engine } from '@reelhost/containers/engine';

/**
 * Follows the events of the container `name`, which need not exist yet, until `signal` aborts. `wasSeen` becomes true
 * when the engine closes the connection after a `kill` event. It stays false if the engine provides no events.
 * The open connection delays Docker's shutdown by about 5 s.
 */
export function watchEngineStop(engine: Engine, name: string, signal: AbortSignal): { readonly wasSeen: boolean } {
  const stop = { wasSeen: false };
  let wasKilled = false;
  const follow = async (): Promise<void> => {
    const filters = { container: [name], event: ['kill'] };
    const events = (await engine.docker.getEvents({ filters, abortSignal: signal })) as Readable;
    for await (const chunk of events) wasKilled ||= String(chunk).includes('"kill"');
  };
  const onEnd = (): void => {
    stop.wasSeen = wasKilled && !signal.aborted;
  };
  follow().then(onEnd, onEnd);
  return stop;
}
