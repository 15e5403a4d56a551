/**
 * Reads `hold` and `release`, with which a client reserves resources for its own work. See "Sharing a host" in
 * docs/reference/local-protocol.md.
 */
import { type Envelope, isBoundedText } from './envelope.js';
import { isCount, type ResourceUnits, readUses, unitsFault } from './host-policy.js';
import { MAX_HOLD_WAITERS, MAX_ID_BYTES, MAX_JOB_TIMEOUT_MS } from './limits.js';
import { SESSION_ID } from './request-messages.js';
import { accept, type RequestResult, refuse } from './request-result.js';

export function readHoldRequest(envelope: Envelope): RequestResult {
  const invalid = (message: string): RequestResult => refuse('invalid_request', message);
  const { requestId: request_id } = envelope;
  const hold_id = envelope.value('hold_id');
  if (typeof hold_id !== 'string' || !SESSION_ID.test(hold_id))
    return invalid(`hold_id must match ${SESSION_ID.source}`);
  if (envelope.type === 'release') return accept({ type: 'release', request_id, hold_id });
  const name = envelope.value('name');
  if (!isBoundedText(name, MAX_ID_BYTES)) return invalid(`name must have 1 to ${MAX_ID_BYTES} bytes without NUL`);
  const timeout_ms = envelope.value('timeout_ms');
  if (!isCount(timeout_ms, MAX_JOB_TIMEOUT_MS)) return invalid(`timeout_ms must be in 1..${MAX_JOB_TIMEOUT_MS}`);
  const uses = readUses(envelope.value('uses') ?? []);
  if (typeof uses === 'string') return invalid(uses);
  const units = envelope.value('units') ?? {};
  if (typeof units !== 'object' || Array.isArray(units)) return invalid('units must be an object');
  for (const [resource, list] of Object.entries(units)) {
    const fault = Object.hasOwn(uses, resource) ? unitsFault(list) : 'is not in uses';
    if (fault !== undefined) return invalid(`units: a resource ${fault}`);
  }
  const pid = envelope.value('pid') ?? undefined;
  if (pid !== undefined && !isCount(pid, Number.MAX_SAFE_INTEGER)) return invalid('pid must be a process id');
  const pid_namespace = envelope.value('pid_namespace') ?? undefined;
  if (pid_namespace !== undefined && !isBoundedText(pid_namespace, MAX_ID_BYTES)) {
    return invalid(`pid_namespace must have 1 to ${MAX_ID_BYTES} bytes without NUL`);
  }
  const waits = envelope.value('waits') ?? undefined;
  if (waits !== undefined && typeof waits !== 'boolean') return invalid('waits must be true or false');
  const waiters = envelope.value('waiters') ?? undefined;
  if (waiters !== undefined && !isWaiterList(waiters)) {
    return invalid(`waiters must be an array of at most ${MAX_HOLD_WAITERS} distinct positive integers`);
  }
  const fields = { hold_id, name, timeout_ms, uses, units: units as ResourceUnits, pid, pid_namespace };
  return accept({ type: 'hold', request_id, ...fields, ...(waits === true && { waits }), ...(waiters && { waiters }) });
}

function isWaiterList(value: unknown): value is number[] {
  if (!Array.isArray(value) || value.length > MAX_HOLD_WAITERS) return false;
  return value.every((each) => isCount(each, Number.MAX_SAFE_INTEGER)) && new Set(value).size === value.length;
}
