/**
 * Declares a job's labels, which a submitter sets for people to read. Labels do not define the work, so a repeated
 * request may have different ones. Code that passes a job on copies them with {@link labelsOf} instead of naming each.
 */

export interface JobLabels {
  /** What lists and notifications call the job. */
  readonly name?: string | undefined;
  /** True if a person has chosen `name`. Only then is it sent to a gateway that runs the job. */
  readonly named?: boolean | undefined;
}

/** The labels of a parsed request. A label that was not given is absent, never undefined. */
export type GivenLabels = { readonly [Key in keyof JobLabels]: NonNullable<JobLabels[Key]> };

/** The labels with every key required, so that code which lists them by hand stops compiling when a label is added. */
export type AllLabels = { readonly [Key in keyof Required<JobLabels>]: JobLabels[Key] };

export function labelsOf({ name, named }: JobLabels): AllLabels {
  return { name, named };
}
