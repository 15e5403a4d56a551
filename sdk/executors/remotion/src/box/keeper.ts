/**
 * The workspace of one session in the engine: a volume on its disk, and a keeper container that holds it. A file in the session's
 * folder names the keeper. It says to each later executor that there was a workspace, so a lost one is never replaced by
 * an empty one.
 */

import { randomUUID } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Engine, refused, statusOf } from '@reelhost/containers/engine';
import { type ContainerPlan, makeContainer, WORKSPACE } from '@reelhost/containers/hardening';
import { LABEL, sessionLabels } from '@reelhost/containers/labels';
import type { Removals } from '@reelhost/containers/removals';
import { writeWhole } from '@reelhost/daemon/whole-file';
import { TaskError } from '@reelhost/sdk';
import type { ImageLayout } from '../core/image-layout.js';
import { AgentLink, AgentRefusal } from './agent/link.js';
import type { Quota } from './agent/protocol.js';
import type { BoxSession } from './box.js';
import { runInside } from './run-inside.js';

const MARK = 'workspace';
/** The longest life of a session; one render may take six hours. A keeper that nobody removes ends by itself. */
const KEEPER_SEC = 24 * 3_600;
/** The agent needs little. The rest is page cache for what it writes. */
const AGENT_BYTES = 512 * 1024 ** 2;
const AGENT_PROCESSES = 64;
/**
 * Docker gives a new volume to root, whose owner needs no capability to open it to our user. Users of the host cannot
 * reach it, because the engine's folders above it are closed. Podman gives it to our user at once.
 */
const OPEN_VOLUME = `if (fs.statSync('${WORKSPACE}').uid === 0) fs.chmodSync('${WORKSPACE}', 0o1777)`;

/** What a new workspace gets. */
export interface KeeperPlan {
  readonly image: string;
  readonly builtinSeccomp: boolean;
  readonly quota: Quota;
  readonly layout: ImageLayout;
  /** Changes the copy of the template, before any op sees it. */
  adapt(link: AgentLink): Promise<void>;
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
  const keeper = { volume: name, link: new AgentLink(box.engine, name, plan.quota) };
  if (known === undefined) {
    await create(box.engine, name, session, plan, signal);
    await fill(keeper.link, plan, signal);
    writeWhole(mark, name);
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
  { image, builtinSeccomp }: KeeperPlan,
  signal: AbortSignal,
): Promise<void> {
  const { docker } = engine;
  const labels = sessionLabels('workspace', session, KEEPER_SEC);
  const volume = { Name: name, Driver: 'local', Labels: { ...labels } };
  await engine.call((abortSignal) => docker.createVolume({ ...volume, abortSignal }), { signal });
  const plan: ContainerPlan = {
    image,
    builtinSeccomp,
    argv: ['sleep', String(KEEPER_SEC)],
    labels,
    memoryBytes: AGENT_BYTES,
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
  await runInside(engine, name, { Cmd: ['node', '-e', OPEN_VOLUME], User: '0:0' }, signal);
}

async function fill(link: AgentLink, plan: KeeperPlan, signal: AbortSignal): Promise<void> {
  try {
    await link.ask('fill', plan.layout, signal);
    await plan.adapt(link);
  } catch (error) {
    link.close();
    if (!(error instanceof AgentRefusal)) throw error;
    const code = error.code === 'ENOSPC' ? 'disk_full' : 'container_unavailable';
    throw new TaskError(code, `the template could not be copied into the workspace: ${error.message}`);
  }
}
