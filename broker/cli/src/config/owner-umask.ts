/**
 * Passes the owner's umask to the service's watches. The service runs with umask 077, to keep the host's own files
 * private. The results of a watched folder belong to its owner, so they get the umask of the shell that installed the
 * service.
 */

const VARIABLE = 'REELHOST_WATCH_UMASK';

/** The variable that carries this process's umask to the watches of the service. */
export function ownerUmaskVariable(): Record<string, string> {
  return { [VARIABLE]: process.umask().toString(8).padStart(4, '0') };
}

/**
 * Applies the owner's umask to this process, and so to its jobs. State files stay private nevertheless, because they
 * are created with an explicit mode.
 */
export function takeOwnerUmask(): void {
  const text = process.env[VARIABLE] ?? '';
  if (/^0?[0-7]{1,3}$/.test(text)) process.umask(Number.parseInt(text, 8));
}
