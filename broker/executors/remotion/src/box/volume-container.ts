/**
 * Creates and removes a session's workspace in the container engine. A workspace consists of a volume, and a "volume
 * container" that keeps the volume mounted and runs the agent (agent/agent.ts).
 *
 * A marker file in the session's folder names that container. It shows later executors that a workspace existed, so
 * they never replace a lost workspace with an empty one.
 */

import { randomUUID } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Engine, refused, statusOf } from '@reelhost/containers/engine';
import { type ContainerPlan, makeContainer, WORKSPACE } from '@reelhost/containers/hardening';
import { LABEL, sessionLabels } from '@reelhost/containers/labels';
import type { Removals } from '@reelhost/containers/removals';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';
import { TaskError } from '@reelhost/sdk';
import type { ImageLayout } from '../core/image-layout.js';
import { AgentLink, AgentRefusal } from './agent/link.js';
import type { Quota } from './agent/protocol.js';
import type { BoxSession } from './box.js';
import { runInside } from './run-inside.js';

const MARKER_FILE = 'workspace';
/**
 * The longest life of a session, after which its volume container exits by itself. It is this long because a single
 * render may take six hours.
 */
const MAX_LIFE_SEC = 24 * 3_600;
/** The volume container's memory. The agent needs little, and the rest is page cache for what it writes. */
const AGENT_BYTES = 512 * 1024 ** 2;
const AGENT_PROCESSES = 64;
/**
 * A script that makes a new volume writable for the sandbox's user. Under Docker, root owns a new volume, so the script
 * runs as root and needs no capability to change the mode. The host's users still cannot reach the volume, because they
 * cannot enter the engine's folders above it. Under Podman, the sandbox's user already owns it.
 */
const OPEN_VOLUME = `if (fs.statSync('${WORKSPACE}').uid === 0) fs.chmodSync('${WORKSPACE}', 0o1777)`;

/** The image, quota and template of a new workspace. */
export interface VolumeContainerPlan {
  readonly image: string;
  readonly builtinSeccomp: boolean;
  readonly quota: Quota;
  readonly layout: ImageLayout;
  /** Changes the copy of the template, before any op sees it. */
  adapt(link: AgentLink): Promise<void>;
}

/** The volume of an existing workspace, and the connection to its agent. */
export interface VolumeContainer {
  readonly volume: string;
  readonly link: AgentLink;
}

/** Opens the workspace of a session, or makes it. @throws TaskError `container_unavailable` */
export async function openVolumeContainer(
  box: { readonly engine: Engine; readonly removals: Removals },
  session: BoxSession,
  plan: VolumeContainerPlan,
  signal: AbortSignal,
): Promise<VolumeContainer> {
  const markerFile = join(session.dir, MARKER_FILE);
  const known = await readFile(markerFile, 'utf8').catch(() => undefined);
  // Remove the session's running commands. A session runs one op at a time, so they belong to a dead executor. Without
  // a marker file, also remove the half-created workspace that the dead executor may have left.
  await removeAll(box, session.dir, known === undefined ? undefined : 'command', signal);
  const name = known ?? `reelhost-${randomUUID()}`;
  const container = { volume: name, link: new AgentLink(box.engine, name, plan.quota) };
  if (known === undefined) {
    await create(box.engine, name, session, plan, signal);
    await fill(container.link, plan, signal);
    writeWhole(markerFile, name);
  }
  return container;
}

/** Removes a session's containers and its volume. If `kind` is given, removes only the containers of that kind. */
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
  { image, builtinSeccomp }: VolumeContainerPlan,
  signal: AbortSignal,
): Promise<void> {
  const { docker } = engine;
  const labels = sessionLabels('workspace', session, MAX_LIFE_SEC);
  const volume = { Name: name, Driver: 'local', Labels: { ...labels } };
  await engine.call((abortSignal) => docker.createVolume({ ...volume, abortSignal }), { signal });
  const plan: ContainerPlan = {
    image,
    builtinSeccomp,
    argv: ['sleep', String(MAX_LIFE_SEC)],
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
    // 304 means that an earlier attempt started the container and its reply was lost.
    if (statusOf(error) !== 304) throw refused(error);
  }
  await runInside(engine, name, { Cmd: ['node', '-e', OPEN_VOLUME], User: '0:0' }, signal);
}

async function fill(link: AgentLink, plan: VolumeContainerPlan, signal: AbortSignal): Promise<void> {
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
