/**
 * Decides whether a container runtime's error is about a cgroup limit. Such errors have no code, and crun may name only
 * the controller's file.
 */
export function namesCgroup(refusal: string): boolean {
  return /cgroup|cpuset|\b(?:memory|pids|cpu)\.(?:max|swap|weight)\b/i.test(refusal);
}
