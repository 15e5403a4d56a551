/** Exports code for reelhost's own packages only. The compatibility promise excludes this entry. */

export { checkText } from './core/argv/text-check.js';
export { localMessage } from './core/argv/verdict.js';
export { outputNamesOf } from './local/output-names.js';
