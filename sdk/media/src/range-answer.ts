/** Checks a store's response to a request for the rest of an object. Runners and the engine client share this. */

/**
 * Whether a successful response says that its body starts at byte `from`. Its status does not tell, because stores send
 * 200 both with the whole object and with a part of it.
 */
export function startsAt(contentRange: string | null | undefined, from: number): boolean {
  return Number(/^(?:bytes[ =])?(\d{1,15})-/i.exec(contentRange ?? '')?.[1]) === from;
}
