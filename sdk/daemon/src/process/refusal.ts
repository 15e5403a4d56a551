/**
 * The error with which reelhost refuses to start a daemon or to change something. The message has a hint for the user,
 * and `code` is for programs.
 */
export class Refusal extends Error {
  override readonly name: string = 'Refusal';
  constructor(
    readonly code: string,
    message: string,
    options?: ErrorOptions,
  ) {
    super(message, options);
  }
}
