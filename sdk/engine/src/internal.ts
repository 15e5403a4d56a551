/** Exports what only the packages of reelhost share. It may change in any release. */
import { clearGroup } from './encode/job-group.js';
import { gatewayFiles } from './files/file-store.js';
import { GatewayApi } from './gateway/gateway-api.js';

export { withFolderCheck } from './files/local-files.js';
export { SharedInput } from './files/shared-input.js';
export { CONTACT } from './gateway/gateway-api.js';
export { type LocalJobView, localJob } from './session/local-job.js';
export { TASK_JOB, TaskJob } from './session/task-job.js';

const ANSWER_WITHIN_MS = 10_000;

/** Cancels the jobs of an encode that will not resume, and removes their files from the store. @throws EngineError */
export async function discardEncode(
  { gateway, token, orgId }: { readonly gateway: string; readonly token: string; readonly orgId?: string },
  group: string,
  signal: AbortSignal,
): Promise<void> {
  const api = new GatewayApi(gateway, token);
  await clearGroup(
    { api, files: gatewayFiles(api, orgId, ANSWER_WITHIN_MS, signal) },
    { group, signal },
    ANSWER_WITHIN_MS,
  );
}
