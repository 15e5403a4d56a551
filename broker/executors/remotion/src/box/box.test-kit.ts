/**
 * Provides what the sandbox tests share: a real container engine, named by REELHOST_TEST_ENGINE, and an image built
 * from this computer's programs, so that no registry is needed. See `.ci/engine`.
 */
import { spawn, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { createLog } from '@reelhost/daemon/log/daemon-log';
import { requires } from '@reelhost/fixtures/harness';
import { TaskError } from '@reelhost/sdk';
import Docker from 'dockerode';
import { describe } from 'vitest';
import type { Boxes, BoxOptions, BoxSession, Command, CommandEnd, Containment, Workspace } from './box.js';
import { openBoxes } from './boxes.js';

/** The engine's address, or an empty string if there is none. */
export const ENGINE = process.env['REELHOST_TEST_ENGINE'] ?? '';
const MIB = 1024 ** 2;

/** Like `describe`. Without an engine the tests are skipped, and the report says why. */
export function describeWithEngine(name: string, suite: () => void): void {
  describe.runIf(requires('container-engine'))(name, suite);
}

/** Returns a plain dockerode client, which bypasses our `Engine`. */
export function testDocker(engine = ENGINE): Docker {
  return new Docker({ socketPath: engine.replace('unix://', '') });
}

const PROGRAMS = [
  'node',
  'sh',
  'cat',
  'cp',
  'dd',
  'head',
  'id',
  'ln',
  'ls',
  'mkdir',
  'mkfifo',
  'mv',
  'rm',
  'setsid',
  'sleep',
].concat(['touch', 'true', 'unshare', 'yes']);

/** Makes the image once for each engine. @returns its name */
export async function testImage(docker = testDocker()): Promise<string> {
  const files = programFiles();
  const version = createHash('sha256').update(`7 ${process.version} ${files.join()}`).digest('hex').slice(0, 12);
  const name = `reelhost-test:${version}`;
  if (
    await docker
      .getImage(name)
      .inspect()
      .catch(() => undefined)
  )
    return name;
  const root = mkdtempSync(join(tmpdir(), 'reelhost-image-'));
  try {
    for (const file of files) {
      mkdirSync(join(root, dirname(file)), { recursive: true });
      copyFileSync(file, join(root, file));
    }
    const binaries = join(root, 'usr/local/bin');
    mkdirSync(binaries, { recursive: true });
    for (const program of PROGRAMS) symlinkSync(realpathSync(which(program)), join(binaries, program));
    // Add a setuid copy of `id`, which shows whether a setuid program gains privileges.
    copyFileSync(which('id'), join(binaries, 'id-as-root'));
    chmodSync(join(binaries, 'id-as-root'), 0o4755);
    const template = join(root, 'opt/reelhost/workspace');
    mkdirSync(join(template, 'node_modules'), { recursive: true });
    writeFileSync(join(template, 'package.json'), '{"name":"template"}');
    symlinkSync('/usr/lib', join(template, 'node_modules/library'));
    const packages = join(root, 'opt/reelhost/node_modules');
    mkdirSync(join(packages, 'colours'), { recursive: true });
    writeFileSync(join(packages, 'colours/index.js'), 'red');
    symlinkSync('/usr/local', join(packages, 'colours/outside'));
    symlinkSync('/opt/reelhost/node_modules/colours', join(template, 'node_modules/colours'));
    mkdirSync(join(root, 'tmp'));
    chmodSync(join(root, 'tmp'), 0o1777);
    const tar = spawn('tar', ['-C', root, '--owner=0', '--group=0', '-c', '.'], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const said = await docker.importImage(tar.stdout, { repo: 'reelhost-test', tag: version });
    for await (const _part of said) {
      // Read the engine's response to its end, because only then is the image complete.
    }
    return name;
  } finally {
    rmSync(root, { recursive: true });
  }
}

function which(program: string): string {
  const folders = [dirname(process.execPath), '/usr/bin', '/bin', '/usr/sbin', '/sbin'];
  const found = folders.map((folder) => join(folder, program)).find((path) => existsSync(path));
  if (found === undefined) throw new Error(`this computer has no ${program} for the test image`);
  return found;
}

/** The programs and the libraries that they load. */
function programFiles(): string[] {
  const programs = PROGRAMS.map((program) => realpathSync(which(program)));
  const { stdout } = spawnSync('ldd', programs, { encoding: 'utf8' });
  return [...new Set([...programs, ...(stdout.match(/\/\S+\.so\S*/g) ?? [])])].filter((file) => !file.endsWith(':'));
}

/** A container sandbox with small limits, and sessions in fresh folders. */
export interface BoxKit {
  readonly boxes: Boxes;
  readonly folder: string;
  readonly options: BoxOptions;
  /** Every result that `onContainment` received, the latest last. */
  readonly said: Containment[];
  session(): BoxSession;
  open(session?: BoxSession): Promise<Workspace>;
  /** Closes the sandbox, and removes the containers and volumes of its sessions. */
  close(): Promise<void>;
}

export async function openBoxKit(changes: Partial<BoxOptions> = {}): Promise<BoxKit> {
  const folder = mkdtempSync(join(tmpdir(), 'reelhost-box-'));
  const said: Containment[] = [];
  const options: BoxOptions = {
    engine: ENGINE,
    image: changes.image ?? (await testImage()),
    workspaceBytes: 32 * MIB,
    workspaceFiles: 2_000,
    reserveBytes: 256 * MIB,
    pairing: 'no',
    memoryBytes: 128 * MIB,
    processes: 64,
    log: createLog('test', 'warn'),
    onContainment: (containment) => said.push(containment),
    ...changes,
  };
  const boxes = await openBoxes(options);
  let sessions = 0;
  const session = (): BoxSession => {
    sessions += 1;
    const dir = join(folder, `session-${sessions}`);
    mkdirSync(dir);
    return { id: `session-${sessions}`, dir };
  };
  return {
    boxes,
    folder,
    options,
    said,
    session,
    async open(opened = session()) {
      const workspace = await boxes.open(opened, new AbortController().signal);
      // The first op creates the workspace.
      await workspace.look('.');
      return workspace;
    },
    async close() {
      await boxes.close();
      await removeSessions(folder);
      rmSync(folder, { recursive: true });
    },
  };
}

/** Removes the containers and volumes of the sessions in a folder. */
export async function removeSessions(folder: string): Promise<void> {
  if (ENGINE === '') return;
  const docker = testDocker();
  const isOurs = (labels: Record<string, string> | null): boolean =>
    labels?.['reelhost.folder']?.startsWith(`${folder}/`) === true;
  for (const { Id, Labels } of await docker.listContainers({ all: true }))
    if (isOurs(Labels))
      await docker
        .getContainer(Id)
        .remove({ force: true })
        .catch(() => undefined);
  for (const { Name, Labels } of (await docker.listVolumes()).Volumes ?? [])
    if (isOurs(Labels))
      await docker
        .getVolume(Name)
        .remove()
        .catch(() => undefined);
}

/** Lists the ids of a session's running containers of one `kind`, or by default of all its containers and volumes. */
export async function thingsOf(session: BoxSession, kind?: 'workspace' | 'command'): Promise<string[]> {
  const docker = testDocker();
  const label = [`reelhost.folder=${session.dir}`, ...(kind === undefined ? [] : [`reelhost.kind=${kind}`])];
  const containers = await docker.listContainers({ all: kind === undefined, filters: { label } });
  const volumes = kind === undefined ? (await docker.listVolumes({ filters: { label } })).Volumes : [];
  return [...containers.map(({ Id }) => Id), ...(volumes ?? []).map(({ Name }) => Name)];
}

/** Resolves when a session's containers and volumes are all gone. */
export async function whenGone(session: BoxSession): Promise<void> {
  while ((await thingsOf(session)).length > 0) await sleep(100);
}

/** A command that has ended, with what it wrote. */
export interface Ran extends CommandEnd {
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs a shell script in the box. */
export async function sh(workspace: Workspace, script: string, changes: Partial<Command> = {}): Promise<Ran> {
  let stdout = '';
  let stderr = '';
  const end = await workspace.run({
    argv: ['sh', '-c', script],
    timeoutSec: 60,
    signal: new AbortController().signal,
    onStdout: (chunk) => {
      stdout = (stdout + chunk.toString()).slice(-100_000);
    },
    onStderr: (chunk) => {
      stderr = (stderr + chunk.toString()).slice(-100_000);
    },
    ...changes,
  });
  return { ...end, stdout, stderr };
}

/** Returns the code and reason of the TaskError that `work` rejects with, or a text with its result if it succeeds. */
export async function refusalOf(work: Promise<unknown>): Promise<string> {
  try {
    return `succeeded: ${JSON.stringify(await work)?.slice(0, 300)}`;
  } catch (error) {
    if (!(error instanceof TaskError)) throw error;
    const reason = error.details?.['reason'];
    return reason === undefined ? error.code : `${error.code} ${reason}`;
  }
}
