/**
 * Runs the executions of one job in turn, because they share its folders. An executor that wakes from a stall gets the
 * next execution together with the cancellation of the last, so the new one waits until the old one has cleaned up.
 */
export class JobTurns {
  readonly #ends = new Map<string, Promise<unknown>>();

  async run<T>(jobId: string, work: () => Promise<T>): Promise<T> {
    const result = Promise.resolve(this.#ends.get(jobId)).then(work);
    const end = result.catch(() => undefined);
    this.#ends.set(jobId, end);
    await end;
    if (this.#ends.get(jobId) === end) this.#ends.delete(jobId);
    return await result;
  }
}
