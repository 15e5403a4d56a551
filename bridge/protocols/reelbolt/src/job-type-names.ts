/**
 * ReelBolt has renamed the job type `video.compile` to `media.process`, and peers use either name. Inside a host, the
 * job type has only the name `video.compile`, which its executors register and its stored sessions hold.
 */

const MEDIA_NAMES: readonly [string, string] = ['video.compile', 'media.process'];

/** Returns the name that a host uses for this job type. */
export function hostNameOf(jobType: string): string {
  return MEDIA_NAMES.includes(jobType) ? MEDIA_NAMES[0] : jobType;
}

/** Lists these job types under all of their names. */
export function withAllNames(jobTypes: readonly string[]): string[] {
  return [...new Set(jobTypes.flatMap((jobType) => (MEDIA_NAMES.includes(jobType) ? MEDIA_NAMES : jobType)))];
}

/** Returns the name under which a runner advertises this job type, preferably the given one, or undefined. */
export function advertisedNameOf(jobType: string, advertised: readonly string[]): string | undefined {
  if (advertised.includes(jobType)) return jobType;
  return MEDIA_NAMES.includes(jobType) ? MEDIA_NAMES.find((name) => advertised.includes(name)) : undefined;
}
