/**
 * Implements `engine.encode`: checks the request, locks its outputs, and lets `@reelhost/chunked` run it on the fleet.
 */
import { MIN_CHUNK_SEC } from '@reelhost/chunked';
import { encodeOn } from '@reelhost/chunked/internal';
import { MediaError } from '@reelhost/media';
import { MediaRejected } from '../errors.js';
import { throwIfCancelled } from '../gateway/gateway-api.js';
import { FleetRunner } from './fleet-runner.js';
import { clearGroup, type Fleet } from './job-group.js';
import { withOutputLocks } from './output-lock.js';
import type { EncodeOptions, EncodeRequest, EncodeResult } from './request.js';
import { StoredOutputs } from './stored-outputs.js';
import { type Wait, withWaits } from './waits.js';
import { prepareWhole } from './whole.js';

export async function encode(fleet: Fleet, given: EncodeRequest, options: EncodeOptions): Promise<EncodeResult> {
  const request = 'argv' in given && given.argv[0] === 'ffmpeg' ? { argv: given.argv.slice(1) } : given;
  const { chunkSec = 'off' } = options;
  if (chunkSec !== 'off' && !(typeof chunkSec === 'number' && chunkSec >= MIN_CHUNK_SEC)) {
    throw new TypeError(`chunkSec must be 'off' or a number from ${MIN_CHUNK_SEC}, not ${chunkSec}`);
  }
  const whole = prepareWhole(request, options);
  const placed = new Map([...whole.names.outputs.values()].map((path) => [path, options.placeOutput?.(path) ?? path]));
  const settled = { ...options, placeOutput: (path: string) => placed.get(path) ?? path };
  const onWait = (wait: Wait | undefined): void => {
    if (options.onWaiting !== undefined) options.onWaiting(wait?.why);
    // Warn a program that has no listener, because it would otherwise seem to hang.
    else if (options.onEvent === undefined && wait?.isBusy === false) fleet.warn(`the work waits: ${wait.why}`);
  };
  return await withOutputLocks([...placed.values()], async () => {
    const stored = await StoredOutputs.of(request, whole.names, settled);
    return await withWaits(fleet, onWait, async (observed) => {
      const recovered = await stored?.recover(fleet.files);
      if (recovered === undefined) return run(new FleetRunner(observed, whole, settled, stored), request, options);
      if (recovered.fallback !== undefined) options.onFallback?.(recovered.fallback);
      if (options.group !== undefined) await clearGroup(fleet, { ...options, group: options.group });
      return recovered;
    });
  });
}

async function run(runner: FleetRunner, request: EncodeRequest, options: EncodeOptions): Promise<EncodeResult> {
  const { chunkSec, cwd, signal, onProgress } = options;
  let mayResume = options.keepChunks === true;
  try {
    return await encodeOn(runner, { request, chunkSec, cwd, signal, onProgress });
  } catch (error) {
    mayResume = true;
    throwIfCancelled(signal);
    throw error instanceof MediaError ? new MediaRejected(error) : error;
  } finally {
    await runner.close({ keepsChunks: mayResume && options.workDir !== undefined });
  }
}
