/**
 * Runs the executions of one job one after another, because they share the job's folders. An executor that wakes from a
 * stall receives a new execution together with the cancellation of the old one, so the new one must wait until the old
 * one has cleaned up.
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
