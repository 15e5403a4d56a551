/**
 * Defines the exit codes of every daemon and command. Scripts and service managers depend on them, so they never change
 * their meaning.
 */
export const ExitCode = {
  /** Done, or healthy. */
  done: 0,
  unexpected: 1,
  usage: 2,
  /** The daemon asked about does not run. */
  notRunning: 3,
  /** The daemon runs, but is not healthy or not ready. */
  unhealthy: 4,
  /** Another instance is already running, and holds the lock. */
  alreadyRunning: 5,
  timedOut: 6,
  /** `doctor` found something that must be repaired. */
  doctorFailed: 10,
  /** The gateway cannot be reached (commands that try once; `up` and `bridge` keep trying). */
  gatewayUnreachable: 69,
  /** The failure is temporary, so the same command may succeed later. */
  tryAgain: 75,
  /** Not paired, revoked, or another computer uses the same identity. */
  notPaired: 77,
  badConfig: 78,
} as const;

export type ExitCodeValue = (typeof ExitCode)[keyof typeof ExitCode];
