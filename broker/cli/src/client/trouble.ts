/** Something a person should know. */
export interface Trouble {
  /** Stable, e.g. `broker_not_running`. */
  readonly code: string;
  readonly message: string;
  readonly fix: string | null;
}
