/** Checks the model server for `reelhost doctor`, without running a model. */
import { type CheckResult, fail, pass, warn } from '@reelhost/daemon/host/host-check';
import { programProblem } from '@reelhost/daemon/platform/programs';
import { listModels } from './model-list.js';
import { KeyError, reasonOf, refuseKey, requestModel } from './model-request.js';
import type { ModelTarget } from './model-target.js';

const KEY_CHECK_MS = 5_000;

export async function checkModelServer(target: ModelTarget): Promise<CheckResult> {
  const { base, unload } = target;
  try {
    const { serverKind, models } = await listModels(target);
    await checkKey(target);
    const problem = unload?.[0] === undefined ? null : programProblem(unload[0], process.env['PATH']);
    if (problem !== null) return fail('model', `the unload command: ${problem}`, 'correct unload in [model]');
    if (models.length === 0) return warn('model', `${base} lists no model`, 'load or download one on the server');
    return pass('model', `${base} (${serverKind}) lists ${models.length} ${models.length === 1 ? 'model' : 'models'}`);
  } catch (error) {
    const fix =
      error instanceof KeyError
        ? "api_key_file in [model] must name a file with the server's key"
        : 'start the server, or correct url and api_key_file in [model]';
    return fail('model', `${base}: ${reasonOf(error)}`, fix);
  }
}

/**
 * Tests the key with an empty completion request, because llama.cpp lists its models without a key. A server checks the
 * key before it rejects the empty body.
 */
async function checkKey(target: ModelTarget): Promise<void> {
  const request = { path: '/v1/chat/completions', body: '{}', isStream: false };
  const response = await requestModel(target, request, AbortSignal.timeout(KEY_CHECK_MS)).catch(() => null);
  if (response === null) return;
  response.destroy();
  refuseKey(response);
}
