/** Tells the user about something that a plan drops, converts or cannot do. */
export interface Notice {
  /** A stable identifier for programs. */
  readonly code: string;
  readonly message: string;
}
