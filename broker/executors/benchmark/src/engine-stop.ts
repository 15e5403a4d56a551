/**
 * Tells whether the container engine has killed a container and then gone away, as Docker does when it shuts down. The
 * exit code cannot show that, because the memory limit, `docker kill` or the program itself can cause the same one.
 */
import type { Readable } from 'node:stream';
import type { Engine } from '@reelhost/containers/engine';

/**
 * Follows the events of the container `name`, which need not exist yet, until `signal` aborts or the container exits
 * by itself. `wasSeen` becomes true when the engine closes the connection after a `kill` event. It stays false if the
 * engine provides no events. After a `kill` event, the open connection delays Docker's shutdown by about 5 s.
 */
export function watchEngineStop(engine: Engine, name: string, signal: AbortSignal): { readonly wasSeen: boolean } {
  const stop = { wasSeen: false };
  let wasKilled = false;
  const follow = async (): Promise<void> => {
    const filters = { container: [name], event: ['kill', 'die'] };
    const events = (await engine.docker.getEvents({ filters, abortSignal: signal })) as Readable;
    for await (const chunk of events) {
      wasKilled ||= String(chunk).includes('"kill"');
      // Close the connection when the container has exited by itself. With `live-restore`, it can do so while Docker
      // shuts down, and a delayed restart could use up the job's timeout.
      if (!wasKilled && String(chunk).includes('"die"')) return;
    }
  };
  const onEnd = (): void => {
    stop.wasSeen = wasKilled && !signal.aborted;
  };
  follow().then(onEnd, onEnd);
  return stop;
}
