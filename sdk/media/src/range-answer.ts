/** Classifies a store's response to a request for the rest of an object. Runners and the engine client share this. */

/** What a body holds: the bytes that were asked for, the object from its first byte, or neither. */
export type AnsweredPart = 'rest' | 'whole' | 'other';

/**
 * Classifies a successful response to `Range: bytes=FROM-`. The status alone is not enough, because rclone's server
 * sends a partial body with 200 and `Content-Range`.
 */
export function answeredPart(status: number, contentRange: string | null | undefined, from: number): AnsweredPart {
  const firstByte = Number(/^(?:bytes[ =])?(\d{1,15})-/i.exec(contentRange ?? '')?.[1]);
  if (status === 206) return firstByte === from || Number.isNaN(firstByte) ? 'rest' : 'other';
  if (!contentRange || firstByte === 0) return 'whole';
  return firstByte === from ? 'rest' : 'other';
}
