/** Declares what the ops of a workspace session need besides the services of every session executor. */
import type { Op, OpRun, Services } from '@reelhost/session-ops/ops/op';
import type { BoxSession, Workspace } from '../box/box.js';

/** Shared by all ops of one executor. */
export interface WorkspaceOwnServices extends Pick<Services, 'diskReserveBytes'> {
  /** Opens the workspace of a session. */
  openFiles(session: BoxSession, op: string, signal: AbortSignal): Promise<Workspace>;
  /** How long a render may go on without a new frame. */
  readonly stallSec: number;
}

/** All the services that workspace ops can use. */
export type WorkspaceServices = Services & WorkspaceOwnServices;

/** The context of a running op. Its `files` is the workspace that `openFiles` opened. */
export type WorkspaceRun = OpRun<WorkspaceServices> & { readonly files: Workspace };

/** An op on a workspace. */
export type WorkspaceOp = (args: unknown, run: WorkspaceRun) => ReturnType<Op>;
