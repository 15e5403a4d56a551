/** Asks the system whether this user may write a file, because its mode does not tell. */
import { access, constants, open } from 'node:fs/promises';

/**
 * Whether the file cannot be opened for writing for lack of permission. Any other error counts as no.
 *
 * `open` decides, because `access` can be wrong on a share. But `access` goes first, because a file that is opened for
 * writing looks changed to a program that watches it.
 */
export function deniesWriting(file: string): Promise<boolean> {
  return access(file, constants.W_OK)
    .catch(async () => (await open(file, constants.O_WRONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)).close())
    .then(
      () => false,
      ({ code }: NodeJS.ErrnoException) => code === 'EACCES',
    );
}
