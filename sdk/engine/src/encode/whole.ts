/** Runs a command or a preset in one job: stage its inputs, encode, publish its outputs. */
import { statSync } from 'node:fs';
import { basename } from 'node:path';
import { isSameFile } from '@reelhost/chunked/internal';
import { MediaError, PRESETS } from '@reelhost/media';
import { MediaRejected, Refused } from '../errors.js';
import { Leftovers } from '../files/local-files.js';
import type { MediaSession } from '../media/media-session.js';
import type { SessionEvent } from '../session/context.js';
import { type Fleet, JobGroup } from './job-group.js';
import { requirementsOf, SessionNames } from './remote-command.js';
import { type EncodeOptions, type EncodeRequest, type EncodeResult, TRANSFER_STAGES } from './request.js';
import type { StoredObject, StoredOutputs } from './stored-outputs.js';

/** An encode in one piece, whose local paths have been replaced with names in a session. */
export interface WholeEncode {
  readonly names: SessionNames;
  readonly requires: Readonly<Record<string, readonly string[]>>;
  run(session: MediaSession): Promise<Pick<EncodeResult, 'log' | 'notices'>>;
}

const ENCODE = 'ffmpeg';

/**
 * Translates a request for a session, before anything is uploaded. Refuses a request that cannot run on the fleet, or
 * that would overwrite an input or, without permission, another file.
 * @throws Refused, MediaRejected
 */
export function prepareWhole(request: EncodeRequest, { cwd, placeOutput }: EncodeOptions): WholeEncode {
  const names = new SessionNames(cwd);
  const whole = translate(request, names);
  const mayReplace = 'preset' in request || request.argv.includes('-y') || placeOutput !== undefined;
  const inputs = [...names.inputs.values()];
  for (const path of names.outputs.values()) {
    const found = statSync(path, { throwIfNoEntry: false });
    if (found === undefined) continue;
    if (inputs.some((input) => isSameFile(input, path))) throw new Refused(`the output ${path} is also an input`);
    if (!found.isFile()) throw new Refused(`the output ${path} is not a file`);
    if (!mayReplace) throw new Refused(`${path} exists; add -y to replace it`);
  }
  return whole;
}

function translate(request: EncodeRequest, names: SessionNames): WholeEncode {
  if ('argv' in request) {
    const argv = names.command(request.argv);
    const run: WholeEncode['run'] = async (session) => ({
      log: await session.ffmpeg(argv, { label: ENCODE }),
      notices: [],
    });
    return { names, requires: requirementsOf(argv), run };
  }
  const { preset, allowDamaged = false } = request;
  const { encoders } = PRESETS.find(({ name }) => name === preset) ?? {};
  if (encoders === undefined) {
    const known = PRESETS.map(({ name }) => name).join(', ');
    throw new MediaRejected(new MediaError('unknown_preset', `there is no preset "${preset}"; there are: ${known}`));
  }
  const [input, output] = [names.input(request.input), names.output(request.output)];
  const options = { allowDamaged, inputName: basename(request.input), label: ENCODE };
  const run: WholeEncode['run'] = async (session) => ({
    log: '',
    notices: (await session.preset(preset, input, output, options)).notices,
  });
  return { names, requires: { encoders }, run };
}

export async function encodeWhole(
  fleet: Fleet,
  { names, requires, run }: WholeEncode,
  options: EncodeOptions,
  { stored, fallback }: { readonly stored: StoredOutputs | undefined; readonly fallback: string | undefined },
): Promise<EncodeResult> {
  const { onProgress, placeOutput = (path: string) => path } = options;
  const outputs = [...names.outputs].map(([name, path]) => ({ name, path: placeOutput(path) }));
  const [title = ENCODE] = [...names.inputs.values(), ...names.outputs.values()];
  const onEvent = progressOf(onProgress);
  const facts = { outputs: outputs.map(({ path }) => path), chunks: 1, ...(fallback !== undefined && { fallback }) };
  const work = async (session: MediaSession): Promise<EncodeResult> => {
    for (const [name, path] of names.inputs) await session.stage(path, name, { label: `stage ${basename(path)}` });
    const result = { ...(await run(session)), ...facts };
    if (stored !== undefined) await storeThenDownload(session, outputs, (objects) => stored.note(result, objects));
    else
      for (const output of outputs)
        await session.publish(output.name, output.path, { isLast: output === outputs.at(-1) });
    return result;
  };
  // Remove the partial output files that a killed earlier download left behind. Do so before the encode, because an
  // encode that fails never reaches the download step, which would remove them.
  for (const { path } of outputs) await new Leftovers().remove(path);
  const group = new JobGroup(fleet, basename(title), requires, options);
  const result = await group.run(undefined, work, { onEvent }).finally(() => group.sweep());
  await stored?.forget();
  onProgress?.({ share: 1, finished: 1, chunks: 1 });
  return result;
}

/** Turns the events of the encode's session into its progress. */
export function progressOf(onProgress: EncodeOptions['onProgress']): (event: SessionEvent) => void {
  let encoded = { share: 0, finished: 0, chunks: 1 };
  let showsTransfer = false;
  return (event) => {
    if (event.type === 'started' && showsTransfer) {
      showsTransfer = false;
      onProgress?.(encoded);
    }
    if (event.type !== 'progress') return;
    const { label, percent, detail } = event;
    const stage = TRANSFER_STAGES.find((each) => each === event.stage);
    if (label === ENCODE) {
      showsTransfer = false;
      if (percent !== undefined) {
        encoded = { ...encoded, share: percent / 100 };
        onProgress?.(encoded);
        // Without a percentage, show the runner's text on how much ffmpeg has written. The runner needs the total
        // duration from ffmpeg's log for a percentage, and `-v error` silences that log.
      } else if (detail) onProgress?.({ ...encoded, share: 0, detail });
    } else if (stage !== undefined && percent !== undefined) {
      showsTransfer = true;
      onProgress?.({ ...encoded, transfer: { stage, share: percent / 100 } });
    }
  };
}

/** Publishes the outputs, but starts no download until the store has all of them and `note` has received their keys. */
async function storeThenDownload(
  session: MediaSession,
  outputs: readonly { readonly name: string; readonly path: string }[],
  note: (objects: readonly StoredObject[]) => Promise<void>,
  objects: readonly StoredObject[] = [],
): Promise<void> {
  const output = outputs[objects.length];
  if (output === undefined) return await note(objects);
  await session.publish(output.name, output.path, {
    isLast: output === outputs.at(-1),
    onStored: (object) => storeThenDownload(session, outputs, note, [...objects, object]),
  });
}
