/** Something that a plan drops, converts or cannot do. */
export interface Notice {
  /** Stable, for programs. */
  readonly code: string;
  readonly message: string;
}
