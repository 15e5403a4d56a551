/** Declares the errors for a file that cannot be encoded, or whose output is rejected. */
export type MediaErrorCode =
  | 'input_unreadable'
  | 'input_incomplete'
  | 'input_damaged'
  | 'input_unsupported'
  | 'no_video'
  | 'no_audio'
  | 'encoder_missing'
  | 'unknown_preset'
  | 'output_unsupported'
  | 'output_mismatch';

/** An error that is never retryable, because the same file and the same ffmpeg give the same error. */
export class MediaError extends Error {
  override readonly name = 'MediaError';

  constructor(
    readonly code: MediaErrorCode,
    message: string,
    /** Whether `allowDamaged` would accept this input. */
    readonly isSalvageable: boolean = false,
  ) {
    super(message);
  }
}
