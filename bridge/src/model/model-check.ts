/** What `reelhost doctor` says about the model server. It runs no model. */
import { type CheckResult, fail, pass, warn } from '@reelhost/daemon/host-check';
import { listModels } from './model-list.js';
import { reasonOf } from './model-request.js';
import type { ModelTarget } from './model-target.js';

export async function checkModelServer(target: ModelTarget): Promise<CheckResult> {
  const { base } = target;
  try {
    const { serverKind, models } = await listModels(target);
    if (models.length === 0) return warn('model', `${base} lists no model`, 'load or download one on the server');
    return pass('model', `${base} (${serverKind}) lists ${models.length} ${models.length === 1 ? 'model' : 'models'}`);
  } catch (error) {
    return fail('model', `${base}: ${reasonOf(error)}`, 'start the server, or correct url and api_key_file in [model]');
  }
}
