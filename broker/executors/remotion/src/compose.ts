/**
 * Assembles the executor from its ops and a container sandbox. Without a usable container engine the executor stays
 * connected to the broker, and its attributes say why it offers nothing. The bridge offers workspace sessions only
 * while the attribute `container` is `docker` or `podman`.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type JsonObject, TaskError } from '@reelhost/sdk';
import type { Op, OpTable } from '@reelhost/session-ops/ops/op';
import { publish, stage } from '@reelhost/session-ops/ops/transfer-ops';
import type { OptionValues, SESSION_OPTIONS } from '@reelhost/session-ops/options';
import type { SessionExecutor } from '@reelhost/session-ops/serve';
import type { BoxOptions, Containment, OpenBoxes, Workspace } from './box/box.js';
import { specProblem } from './core/workspace-names.js';
import { hasOpenSession } from './open-sessions.js';
import { inDialect } from './ops/dialects.js';
import { exec } from './ops/exec.js';
import { deletePath, listFiles, readFile, status, writeFile } from './ops/file-ops.js';
import { hydrate } from './ops/hydrate.js';
import { render } from './ops/render.js';
import type { WorkspaceOp, WorkspaceOwnServices, WorkspaceServices } from './ops/services.js';
import { OPTIONS } from './options.js';

/** The task of the job type `remotion.workspace-session`. */
export const TASK = 'reelbolt.remotion.workspace-session.v1';

const OWN_OPS: Record<string, WorkspaceOp> = {
  stage,
  publish,
  writeFile,
  readFile,
  listFiles,
  deletePath,
  exec,
  status,
  render,
  hydrate,
};

/**
 * The executor's ops. `close` is not listed because every session executor has it, and `read` and `stat` are left out
 * because only media sessions have them.
 */
export const OPS: OpTable<WorkspaceServices> = {
  // The cast is safe because `openFiles` returns a Workspace, which these ops receive as `files`.
  ...Object.fromEntries(
    Object.entries(OWN_OPS).map(([name, op]) => [name, inDialect(name, op) as Op<WorkspaceServices>]),
  ),
  read: undefined,
  stat: undefined,
};

/** Converts the executor's options to those of the container sandbox. */
export function boxOptions(
  options: OptionValues<typeof OPTIONS & Pick<typeof SESSION_OPTIONS, 'priority'>>,
): Omit<BoxOptions, 'log' | 'onContainment'> {
  const paired = options['allow-own-image'] === 'yes' ? 'allows_own_image' : 'needs_their_image';
  return {
    engine: options.engine,
    image: options.image,
    pairing: options['platform-url'] === undefined ? 'no' : paired,
    priority: options.priority,
    workspaceBytes: options['session-quota-bytes'],
    workspaceFiles: options['session-max-files'],
    reserveBytes: options['disk-reserve-bytes'],
    memoryBytes: options['op-memory-bytes'],
    processes: options['op-processes'],
  };
}

/** The longest time that the op `close` waits for the workspace to be cleared. */
const CLOSE_MS = 8_000;

/** Builds the executor, which opens its sandboxes with `openBoxes`. */
export function composeExecutor(openBoxes: OpenBoxes): SessionExecutor<WorkspaceOwnServices, typeof OPTIONS> {
  return {
    name: 'remotion',
    about: 'Serves remotion.workspace-session: untrusted projects run in containers without a network.',
    tasks: [TASK],
    ops: OPS,
    idempotentOps: ['readFile', 'writeFile', 'listFiles', 'status', 'hydrate'],
    fileOps: ['stage', 'publish', 'readFile', 'writeFile', 'listFiles', 'deletePath'],
    options: OPTIONS,
    async open({ options, log, offer }) {
      let containment: Containment = { container: 'none', containerReason: 'the engine is being looked for' };
      const boxes = await openBoxes({
        ...boxOptions(options),
        guardsCommands: true,
        hasOpenSession: () => hasOpenSession(options.socket, TASK),
        log,
        onContainment(found) {
          containment = found;
          if (found.container === 'none') log.warn({ event: 'container.none', reason: found.containerReason });
          else log.info({ event: 'container.proven', ...found });
          offer(attributesOf(found));
        },
      });
      return {
        services: {
          async openFiles(session, op, signal) {
            if (op === 'close') return closing(() => boxes.open(session, signal));
            const problem = specProblem(session.spec);
            if (problem !== undefined) throw new TaskError('invalid_path', problem);
            return boxes.open(session, signal);
          },
          stallSec: options['stall-sec'],
          diskReserveBytes: options['disk-reserve-bytes'],
        },
        get attributes() {
          return attributesOf(containment);
        },
        close: () => boxes.close(),
      };
    },
  };
}

/**
 * Returns a stub workspace for the op `close`, which calls only `clear`. That method waits at most `withinMs`, so the
 * op replies even if the container engine is unavailable. The workspace is then removed later, once its session's
 * folder is gone.
 */
export function closing(open: () => Promise<Workspace>, withinMs = CLOSE_MS): Workspace {
  const clear = async (): Promise<void> => {
    const late = new AbortController();
    const cleared = open().then((workspace) => workspace.clear());
    cleared.catch(() => undefined);
    await Promise.race([cleared, sleep(withinMs, undefined, { signal: late.signal })]).finally(() => late.abort());
  };
  return { clear } as Workspace;
}

function attributesOf(containment: Containment): JsonObject {
  return { ...containment };
}
