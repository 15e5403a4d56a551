/** Runs a short program of ours in a container that runs already. */
import { type Engine, refused } from '@reelhost/containers/engine';
import { outputs } from '@reelhost/containers/output';

const MAX_OUTPUT = 1_000;

/**
 * Runs a program, possibly more than once, because the call is retried.
 * @returns the start of its standard output
 * @throws TaskError `container_unavailable`
 */
export async function runInside(
  engine: Engine,
  container: string,
  program: { readonly Cmd: string[]; readonly User?: string },
  signal: AbortSignal,
): Promise<string> {
  const run = async (abortSignal: AbortSignal): Promise<string> => {
    const options = { ...program, AttachStdout: true, AttachStderr: true };
    const exec = await engine.docker.getContainer(container).exec(options);
    const stream = await exec.start({ hijack: true });
    if (abortSignal.aborted) stream.destroy();
    abortSignal.addEventListener('abort', () => stream.destroy());
    let text = '';
    for await (const { from, bytes } of outputs(stream))
      if (from === 'stdout') text = (text + bytes.toString()).slice(0, MAX_OUTPUT);
    stream.destroy();
    return text;
  };
  return engine.call(run, { signal }).catch((error: unknown) => {
    throw refused(error);
  });
}
