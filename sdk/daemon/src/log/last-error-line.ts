/** The reason in the log of a program that failed, for daemons that need nothing else of `@reelhost/media`. */
export { failureReason as lastErrorLine } from '@reelhost/media/failure-reason';
