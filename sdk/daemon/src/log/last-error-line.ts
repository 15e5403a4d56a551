/**
 * Re-exports the function that finds the cause in a failed program's log, so that daemons need not depend on
 * `@reelhost/media` for it.
 */
export { failureReason as lastErrorLine } from '@reelhost/media/failure-reason';
