/** Makes a job's inputs visible in its sandbox, for each of the three cases of `JobFiles`. */
import type { TaskContext } from '@reelhost/sdk';
import type { InputGuard } from '../files/input-guard.js';
import { type JobFiles, originalsOf } from '../files/job-files.js';
import type { JobView } from './job-view.js';
import { checkInputs, type NamedInputs, type StartFolders, showNamedInputs } from './named-inputs.js';

export interface ShownInputs extends StartFolders {
  readonly guard: InputGuard;
  /** The real paths of the input files that are mounted one by one. */
  readonly singleFiles: readonly string[];
  /** The real path of the job's `file` argument. Set only for a task without `inputs`. */
  readonly file?: string | undefined;
}

/** @throws TaskError `invalid_args`, `input_changed` */
export async function showInputs(
  view: JobView,
  files: JobFiles,
  options: Omit<NamedInputs, 'paths'>,
  job: Pick<TaskContext, 'task' | 'signal'>,
): Promise<ShownInputs> {
  const paths = originalsOf(files);
  switch (files.kind) {
    case 'oneFile': {
      const file = files.file && (await view.addInput(files.file, options.mayFollowLinks));
      return { overlays: [], readOnly: [], singleFiles: file ? [file] : [], guard: files.file ?? '', file };
    }
    case 'namedInputs': {
      const folders = await showNamedInputs(view, { ...options, paths });
      return { ...folders, guard: await checkInputs(files.named, options.cwd, files.out?.path, job) };
    }
    case 'fleetCopy':
      // Skip `checkInputs`, because the sender has already checked these inputs. A database's log is among the copies.
      await view.addCopy(files.folder);
      return { ...(await showNamedInputs(view, { ...options, paths })), singleFiles: [], guard: paths[0] ?? '' };
  }
}
