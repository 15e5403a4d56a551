/** Something a person should know. */
export interface Trouble {
  /** Stable, e.g. `broker_not_running`. */
  readonly code: string;
  readonly message: string;
  /** What to do. Null if there is no advice. */
  readonly fix: string | null;
}
