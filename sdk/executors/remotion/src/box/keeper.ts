/**
 * The workspace of one session in the engine: a volume, and a keeper container that holds it. A file in the session's
 * folder names the keeper. It says to each later executor that there was a workspace, so a lost one is never replaced by
 * an empty one.
 */
import { randomUUID } from 'node:crypto';
import { readFile, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Engine, refused, statusOf } from '@reelhost/containers/engine';
import { type ContainerPlan, makeContainer, volumeOptions } from '@reelhost/containers/hardening';
import { LABEL, sessionLabels } from '@reelhost/containers/labels';
import type { Removals } from '@reelhost/containers/removals';
import { TaskError } from '@reelhost/sdk';
import { AgentLink, AgentRefusal } from './agent/link.js';
import { type BoxSession, TEMPLATE_FOLDER } from './box.js';

const MARK = 'workspace';
/** The longest life of a session. A keeper that nobody removes ends by itself. */
const KEEPER_SEC = 5 * 3_600;
/** The agent needs little. What it writes to the volume counts as memory of its container. */
const AGENT_BYTES = 256 * 1024 ** 2;
const AGENT_PROCESSES = 64;

/** What a new workspace gets. */
export interface KeeperPlan {
  readonly image: string;
  readonly workspaceBytes: number;
  readonly workspaceFiles: number;
}

/** A workspace that exists. */
export interface Keeper {
  readonly volume: string;
  readonly link: AgentLink;
}

/** Opens the workspace of a session, or makes it. @throws TaskError `container_unavailable` */
export async function openKeeper(
  box: { readonly engine: Engine; readonly removals: Removals },
  session: BoxSession,
  plan: KeeperPlan,
  signal: AbortSignal,
): Promise<Keeper> {
  const mark = join(session.dir, MARK);
  const known = await readFile(mark, 'utf8').catch(() => undefined);
  // A session runs one op at a time, so commands that still run are those of a dead executor. Without a mark, the rest is
  // what it had begun.
  await removeAll(box, session.dir, known === undefined ? undefined : 'command', signal);
  const name = known ?? `reelhost-${randomUUID()}`;
  const keeper = { volume: name, link: new AgentLink(box.engine, name) };
  if (known === undefined) {
    await create(box.engine, name, session, plan, signal);
    await fill(keeper.link, signal);
    await writeFile(`${mark}.new`, name, { mode: 0o600 });
    await rename(`${mark}.new`, mark);
  }
  return keeper;
}

/** Removes the containers of a session, and its volume unless a `kind` is named. */
export async function removeAll(
  { engine, removals }: { readonly engine: Engine; readonly removals: Removals },
  folder: string,
  kind: string | undefined,
  signal: AbortSignal,
): Promise<void> {
  const label = [`${LABEL.folder}=${folder}`, ...(kind === undefined ? [] : [`${LABEL.kind}=${kind}`])];
  const filters = { label };
  const { docker } = engine;
  const containers = await engine.call((abortSignal) => docker.listContainers({ all: true, filters, abortSignal }), {
    signal,
  });
  await Promise.all(containers.map(({ Id }) => removals.container(Id)));
  if (kind !== undefined) return;
  const { Volumes } = await engine.call((abortSignal) => docker.listVolumes({ filters, abortSignal }), { signal });
  await Promise.all((Volumes ?? []).map(({ Name }) => removals.volume(Name)));
}

async function create(
  engine: Engine,
  name: string,
  session: BoxSession,
  { image, workspaceBytes, workspaceFiles }: KeeperPlan,
  signal: AbortSignal,
): Promise<void> {
  const { docker } = engine;
  const labels = sessionLabels('workspace', session, KEEPER_SEC);
  const DriverOpts = volumeOptions(workspaceBytes, workspaceFiles);
  const volume = { Name: name, Driver: 'local', DriverOpts, Labels: { ...labels } };
  await engine.call((abortSignal) => docker.createVolume({ ...volume, abortSignal }), { signal });
  const plan: ContainerPlan = {
    image,
    argv: ['sleep', String(KEEPER_SEC)],
    labels,
    memoryBytes: workspaceBytes + AGENT_BYTES,
    processes: AGENT_PROCESSES,
    cores: 1,
    outlivesMemory: true,
    volume: name,
  };
  await makeContainer(engine, name, plan, signal);
  try {
    await engine.call((abortSignal) => docker.getContainer(name).start({ abortSignal }), { signal });
  } catch (error) {
    // The answer to an earlier try was lost.
    if (statusOf(error) !== 304) throw refused(error);
  }
}

async function fill(link: AgentLink, signal: AbortSignal): Promise<void> {
  try {
    await link.ask('fill', { from: TEMPLATE_FOLDER }, signal);
  } catch (error) {
    if (!(error instanceof AgentRefusal)) throw error;
    const code = error.code === 'ENOSPC' ? 'disk_full' : 'container_unavailable';
    throw new TaskError(code, `the template could not be copied into the workspace: ${error.message}`);
  }
}
