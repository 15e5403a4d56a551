/** Exports the code that only reelhost's own executors share. The compatibility promise excludes this entry. */
export { namesCgroup } from './core/cgroup-refusal.js';
