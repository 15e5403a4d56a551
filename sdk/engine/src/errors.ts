/**
 * Defines the closed set of the engine client's errors. Each error has a `code`, and its message says what to do. Only
 * these errors leave this package, besides a `TypeError` for a wrong argument and the errors of your own files, store
 * and functions.
 */
import { failureReason, type MediaError, type MediaErrorCode } from '@reelhost/media';

/** The base of all errors. Compare `code`, or use `instanceof`. */
export abstract class EngineError extends Error {
  abstract readonly code: string;
  override get name(): string {
    return this.constructor.name;
  }
}

/** The gateway did not answer for too long, or its database is unavailable. */
export class GatewayAway extends EngineError {
  readonly code = 'gateway_away';
}

/** This gateway takes no work from engine clients. Do the work locally. */
export class NotDeployed extends EngineError {
  readonly code = 'not_deployed';
}

/** The gateway or this client does not accept the request, and repeating it would not help. */
export class Refused extends EngineError {
  readonly code = 'refused';
  /** The gateway's own explanation, if it has refused a sender's token. */
  readonly detail?: string | undefined;

  constructor(message?: string, options?: ErrorOptions & { readonly detail?: string | undefined }) {
    super(message, options);
    this.detail = options?.detail;
  }
}

/** No runner took the work in time. */
export class NoRunner extends EngineError {
  readonly code = 'no_runner';
}

/** The work lost its runner several times. The work itself may be what makes the runners fail. */
export class SessionLost extends EngineError {
  readonly code = 'session_lost';
}

/** You, the gateway's operator or a time limit stopped the work. If your `signal` did, `cause` is its reason. */
export class Cancelled extends EngineError {
  readonly code = 'cancelled';
  /** True if the gateway's job was cancelled although this work had not asked for that. Do not repeat such work. */
  readonly byOperator: boolean;

  constructor(message?: string, options?: ErrorOptions & { readonly byOperator?: boolean }) {
    super(message, options);
    this.byOperator = options?.byOperator ?? false;
  }
}

/** An op failed on the runner. `reason` is the protocol's code, for example `argv_not_allowed` or `disk_full`. */
export class OpFailed extends EngineError {
  readonly code = 'op_failed';
  /** The runner's own message, without the op and the reason. */
  readonly detail: string;

  constructor(
    readonly op: string,
    readonly reason: string,
    message: string,
  ) {
    super(`${op}: ${reason}: ${message}`);
    this.detail = message;
  }
}

/** ffmpeg, ffprobe or a command ended with a non-zero exit code. `output` is the end of its log. */
export class ProgramFailed extends EngineError {
  readonly code = 'program_failed';
  /** The line of `output` that names the cause. */
  readonly reason: string;

  constructor(
    readonly label: string,
    readonly exitCode: number,
    readonly output: string,
  ) {
    const reason = failureReason(output) ?? 'its log names no cause';
    super(`${label} ended with exit code ${exitCode}: ${reason}`);
    this.reason = reason;
  }
}

/** A preset cannot encode this input, or its output failed verification. Another attempt would end the same way. */
export class MediaRejected extends EngineError {
  readonly code = 'media_rejected';
  readonly reason: MediaErrorCode;

  constructor(cause: MediaError) {
    super(cause.message, { cause });
    this.reason = cause.code;
  }
}

/**
 * The work began again on another runner, and a step had a different result. Your program may have based a decision on
 * the first result, so it must start over too.
 */
export class ResultsDiffer extends EngineError {
  readonly code = 'results_differ';

  constructor(
    readonly step: string,
    readonly before: unknown,
    readonly after: unknown,
  ) {
    super(`${step} has a different result on another runner: ${JSON.stringify(before)}, now ${JSON.stringify(after)}`);
  }
}

/**
 * A file was not delivered, because it differs from what the runner says it has uploaded, or exceeds `maxOutputBytes`.
 * Also thrown if the runner reports no digest, or an invalid list of files.
 */
export class FileDiffers extends EngineError {
  readonly code = 'file_differs';
}

/** The object store refused a transfer or did not answer. */
export class StoreFailed extends EngineError {
  readonly code = 'store_failed';

  constructor(
    message: string,
    /** The store's HTTP status, if it answered. */
    readonly status?: number,
  ) {
    super(message);
  }
}
