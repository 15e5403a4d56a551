/** Decides whether the failure that delays a watch's files comes from a missing folder, or a full or failing disk. */
import { isDiskError } from '@reelhost/daemon/fs/disk-errors';
import { fullDiskCode } from '@reelhost/protocol/internal';
import { CommandError } from '../../exit-codes.js';
import { UnrecordedJobError } from '../records/memory.js';

/** Why files wait. */
export interface Delay {
  readonly reason: string;
  /** Whether the cause is a missing folder, or a full or failing disk. */
  readonly isDiskFault: boolean;
}

/** The error codes of jobs and of the broker. */
const CODES: readonly unknown[] = ['disk_full', 'disk_unavailable', 'output_folder'];

/** The folder for a task's results cannot be made. */
export class OutFolderError extends CommandError {}

export function isDiskFaultCode(code: unknown): boolean {
  return CODES.includes(code);
}

/** @param error why a job could not be submitted */
export function isDiskFault(error: unknown): boolean {
  if (error instanceof UnrecordedJobError || error instanceof OutFolderError) return true;
  if (!(error instanceof Error)) return false;
  const { code } = error as NodeJS.ErrnoException;
  return isDiskFaultCode(code) || fullDiskCode(error) !== undefined || isDiskError(error) || isDiskFault(error.cause);
}
