/**
 * Tells an executor in a container who it is. A container inherits no variables, so its SDK would find the main socket
 * and make up a name. The broker would then take it for a hand-started worker, and ignore its `uses`.
 */
import { basename, dirname, join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import type { PartPlan } from '../../config/part.js';

/**
 * Returns the flags of `docker run` or `podman run` that set the executor's name, and its own socket if the command
 * mounts that socket's folder. Put them before the user's flags, so that the user's `--env` wins.
 */
export function identityFlags({ executor, args, rules, loginSocket, workingDir = '.' }: PartPlan): string[] {
  const sockets = [loginSocket, rules?.socket].filter((socket) => socket !== undefined);
  // Compare the paths as text, because a look at a hung mount would block the supervisor.
  const [socket] = bindMounts(args).flatMap(([source, target]) =>
    sockets.filter((own) => dirname(own) === resolve(workingDir, source)).map((own) => join(target, basename(own))),
  );
  return [`--env=REELHOST_EXECUTOR_NAME=${executor}`, ...(socket ? [`--env=TAY_SOCKET_PATH=${socket}`] : [])];
}

/** Returns the source and the target of each mount of a path. A source such as `models` names a volume instead. */
function bindMounts(args: readonly string[]): [string, string][] {
  const list = { type: 'string', multiple: true } as const;
  const options = { volume: { ...list, short: 'v' }, mount: list };
  const { volume = [], mount = [] } = parseArgs({ args: [...args], options, strict: false }).values;
  const fields = [/(?:^|,)(?:src|source)=([^,]*)/, /(?:^|,)(?:dst|destination|target)=([^,]*)/];
  return [
    ...volume.map((text) => String(text).split(':')),
    ...mount.map((text) => fields.map((field) => field.exec(String(text))?.[1])),
  ].flatMap(([source = '', target = '']) => (/^[./]/.test(source) && target.startsWith('/') ? [[source, target]] : []));
}
