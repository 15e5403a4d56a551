/**
 * What an executor sends, so that a broker can tell it from another one with the same name and pid. A wrong value fails.
 * A missing one is a remark: both fields are optional, and a broker serves an executor safely without them.
 */
import { readFileSync } from 'node:fs';
import { type ConformanceCase, holds, same } from './checks.js';
import type { ExecutorSubject } from './executor-subject.js';

/** Fewer characters cannot be random enough, and a pid is shorter. */
const MIN_INSTANCE_ID = 16;

export const IDENTITY_CASES: readonly ConformanceCase<ExecutorSubject>[] = [
  {
    id: 'instance-id',
    level: 'reelhost.1',
    title: 'sends an instance_id that is new in each process',
    advice:
      'Draw a random instance_id, such as a UUID, once when the process starts. Send it in every hello. A name and a pid are not enough: in containers, many processes have the same.',
    async run(subject) {
      await subject.fresh('reelhost.1');
      const { instance_id: first } = subject.hello;
      if (typeof first !== 'string')
        return 'hello has no instance_id, so in a container the executor loses its pinned sessions when it reconnects; send a random one';
      holds(first.length >= MIN_INSTANCE_ID, `instance_id has fewer than ${MIN_INSTANCE_ID} characters`);
      await subject.next('reelhost.1');
      same(subject.hello['instance_id'], first, 'instance_id on the second connection');
      await subject.kill();
      await subject.fresh('reelhost.1');
      holds(subject.hello['instance_id'] !== first, 'a new process sent the instance_id of the last one');
      return undefined;
    },
  },
  {
    id: 'pid-namespace',
    level: 'reelhost.1',
    title: 'says in which PID namespace its pid is valid',
    advice:
      'On Linux, send pid_namespace with pid: the line in /proc/sys/kernel/random/boot_id, a slash, and the target of the link /proc/self/ns/pid.',
    async run(subject) {
      await subject.fresh('reelhost.1');
      const { pid, pid_namespace: namespace } = subject.hello;
      if (typeof pid !== 'number')
        return 'hello has no pid; with it the broker notices at once that the process has ended';
      if (process.platform !== 'linux') return undefined;
      if (typeof namespace !== 'string')
        return 'hello has no pid_namespace, so in a container its resources are freed by time, not when its programs end; send it';
      const boot = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
      same(namespace.replace(/\[\d+\]$/, '[N]'), `${boot}/pid:[N]`, 'pid_namespace');
      return undefined;
    },
  },
];
