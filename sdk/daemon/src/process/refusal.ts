/**
 * Says why a daemon does not start, or leaves something untouched. The message has a hint, and the code is for
 * programs.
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
