/** A problem or a warning about a host, with advice for its owner. */
export interface Trouble {
  /** A stable code, such as `broker_not_running`. */
  readonly code: string;
  readonly message: string;
  /** What to do. Null if there is no advice. */
  readonly fix: string | null;
}
