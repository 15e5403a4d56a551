/** Adapts the ops to the dialect of each engine client; see core/dialect.ts. */
import { TaskError } from '@reelhost/sdk';
import { respelled } from '../core/dialect.js';
import type { WorkspaceOp } from './services.js';

/** Wraps the op `name`, so that it accepts the arguments and throws the errors that the session's client expects. */
export function inDialect(name: string, op: WorkspaceOp): WorkspaceOp {
  return async (args, run) => {
    const { dialect } = run.files;
    try {
      return await op(dialect === 'reelbolt' ? respelled(name, args) : args, run);
    } catch (error) {
      if (dialect !== 'released' || !(error instanceof TaskError) || error.code !== 'not_found') throw error;
      throw new TaskError('invalid_path', error.message, { cause: error });
    }
  };
}
