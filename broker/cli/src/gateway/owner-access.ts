/**
 * Sends requests to this user's gateway on this host. They go through the socket in its state directory, so they need
 * no address, token or certificate.
 */
import { existsSync } from 'node:fs';
import { type IncomingMessage, request } from 'node:http';
import { join } from 'node:path';
import { type GatewaySocket, gatewaySocketOf, gatewaySocketsIn } from '@reelhost/daemon/gateway/gateway-sockets';
import { defaultStateDir, expandHome } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';

/** The option that selects a gateway by its state directory. */
export interface GatewayLocation {
  readonly stateDir?: string;
}

/** A JSON object in a request or an answer. */
type Fields = Readonly<Record<string, unknown>>;

const ANSWER_WITHIN_MS = 15_000;

/**
 * Calls the internal API.
 * @param path below `/internal/v1`
 * @throws CommandError notRunning when no gateway answers; unexpected with the gateway's own words when it refuses
 */
export async function askGateway<T extends Fields>(
  { stateDir }: GatewayLocation,
  method: string,
  path: string,
  body?: Fields,
  withinMs = ANSWER_WITHIN_MS,
): Promise<T> {
  const folder = gatewayFolder(stateDir);
  for (const socket of socketsIn(folder)) {
    const answer = await ask(socket.path, method, path, body, withinMs);
    if (answer === undefined) continue;
    const fields = JSON.parse(answer.text) as T;
    if (answer.status < 400) return fields;
    const message = `the gateway rejected the request: ${String(fields['message'])}`;
    throw new CommandError(ExitCode.unexpected, message);
  }
  const advice = 'start it with "reelhost gateway", or pass its --state-dir';
  throw new CommandError(ExitCode.notRunning, `no gateway is running with the state directory ${folder}: ${advice}`);
}

/** The gateway's state directory, from `--state-dir`. */
export function gatewayFolder(stateDir: string | undefined): string {
  return stateDir === undefined ? join(defaultStateDir(), 'gateway') : expandHome(stateDir);
}

/** Lists all the gateway's sockets. The caller tries each, because a killed gateway leaves its socket behind. */
function socketsIn(folder: string): GatewaySocket[] {
  try {
    gatewaySocketOf(folder, process.pid);
  } catch (cause) {
    throw new CommandError(ExitCode.usage, (cause as Error).message, { cause });
  }
  return existsSync(folder) ? gatewaySocketsIn(folder) : [];
}

/** Sends one request. Resolves with undefined if nothing listens on the socket. */
function ask(
  socketPath: string,
  method: string,
  path: string,
  body: Fields | undefined,
  withinMs: number,
): Promise<{ status: number; text: string } | undefined> {
  return new Promise((resolve, reject) => {
    const call = request({ socketPath, method, path: `/internal/v1${path}`, timeout: withinMs });
    call.once('timeout', () => call.destroy(new Error(`no answer within ${withinMs / 1_000} s`)));
    call.once('error', (error: NodeJS.ErrnoException) => {
      if (error.code === 'ECONNREFUSED' || error.code === 'ENOENT') resolve(undefined);
      else reject(new CommandError(ExitCode.unexpected, `${socketPath}: ${error.message}`, { cause: error }));
    });
    call.once('response', (response: IncomingMessage) => {
      let text = '';
      response.setEncoding('utf8').on('data', (chunk: string) => {
        text += chunk;
      });
      response.once('error', reject).once('end', () => resolve({ status: response.statusCode ?? 500, text }));
    });
    call.end(body === undefined ? undefined : JSON.stringify(body));
  });
}
