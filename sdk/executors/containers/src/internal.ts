/** Shared with reelhost's own executors only. The compatibility promise excludes this entry. */
export { namesCgroup } from './core/cgroup-refusal.js';
