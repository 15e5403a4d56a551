/**
 * Decides from its text whether a container runtime's error is about a cgroup limit, because such errors have no code.
 * The runtime crun may name only a cgroup file, such as `memory.max`.
 */
export function namesCgroup(refusal: string): boolean {
  return /cgroup|cpuset|\b(?:memory|pids|cpu)\.(?:max|swap|weight)\b/i.test(refusal);
}
