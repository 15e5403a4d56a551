/** Keeps the released exports of `./parts` and `./message-ids`, which the gateway no longer uses. */
import { randomUUID } from 'node:crypto';
import type { Components } from './compose.js';

/** @deprecated Each component declares its own dependencies. An object of this type can be passed to any of them. */
export type Parts = Components;

/** @deprecated Use `randomUUID` of `node:crypto`. */
export const nextMessageId = (): ReturnType<typeof randomUUID> => randomUUID();
