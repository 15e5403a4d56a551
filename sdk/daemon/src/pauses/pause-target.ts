/** Defines what a named pause can hold back. This file has no I/O, so that the broker's core can import it. */

/** A task, an executor or a queue that the owner can pause. */
export interface PauseTarget {
  readonly kind: 'task' | 'executor' | 'queue';
  /** For an executor, `stt` means all its processes, and `stt.2` one of them. */
  readonly name: string;
}

/** Names a target in messages, as in `queue cnn`. Equal targets, and only those, have equal labels. */
export function labelOf({ kind, name }: PauseTarget): string {
  return `${kind} ${name}`;
}

/** Returns `stt` for the process `stt.2` of an executor with several. */
export function withoutProcessNumber(executor: string): string {
  return executor.replace(/\.\d+$/, '');
}

/** Whether a pause applies to the executor process that the broker knows by this name. `stt` is also `stt.1`. */
export function pausesExecutor({ kind, name }: PauseTarget, executor: string | null | undefined): boolean {
  return (
    kind === 'executor' && !!executor && [executor, `${executor}.1`, withoutProcessNumber(executor)].includes(name)
  );
}
