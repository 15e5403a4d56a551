/** Whether a broker's version is older than a release such as `0.5.0`. No version counts as older, an unreadable one does not. */
export function isOlderThan(version: string | undefined, release: string): boolean {
  const numbers = /^\d+\.\d+\.\d+/.exec(version ?? '0.0.0')?.[0].split('.') ?? [];
  const wanted = release.split('.');
  const differences = numbers.map((number, at) => Number(number) - Number(wanted[at]));
  return (differences.find((difference) => difference !== 0) ?? 0) < 0;
}
