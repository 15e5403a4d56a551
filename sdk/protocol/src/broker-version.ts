/**
 * Decides whether a broker's version is older than a release such as `0.5`. A missing version counts as older, and an
 * unreadable one does not.
 */
export function isOlderThan(version: string | undefined, release: string): boolean {
  const numbers = (version ?? '0.0').split('.');
  const differences = release.split('.').map((wanted, at) => Number.parseInt(numbers[at] ?? '', 10) - Number(wanted));
  return (differences.find((difference) => difference !== 0) ?? 0) < 0;
}
