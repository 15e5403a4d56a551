/**
 * Writes the default log of an executor or client, for programs that do not listen to events. The log reports the
 * connection of an executor, and problems that need a person.
 */
import { writeSync } from 'node:fs';
import type { EventListener } from './executor.js';
import { hostSettings } from './host-settings.js';

const LEVELS: Readonly<Record<string, number>> = { info: 30, warn: 40, error: 50 };

/** A repeated line is written at most once in this time, in milliseconds. */
const REPEAT_AFTER_MS = 60_000;

const TEXTS: Readonly<Record<string, (fields: Readonly<Record<string, unknown>>) => string>> = {
  'executor.ready': ({ tasks }) => `connected to the broker, tasks: ${tasks}`,
  'executor.disconnected': ({ reason }) => `not connected, trying again: ${reason}`,
  'executor.stopped': () => 'stopped',
  'executor.input_ended': () =>
    'stopped because standard input has ended; a launcher must pass it on, which a plain conda run does not',
  'executor.lingering': () =>
    'the process still runs after its executor has stopped; close its servers, timers and workers after run()',
  'job.abandoned': ({ jobId, task, graceMs }) =>
    `job ${jobId} (${task}) still runs ${graceMs} ms after its abort signal; its slot is free again`,
  'job.stuck': ({ jobId, task, graceMs, onStuck }) =>
    `job ${jobId} (${task}) still runs ${graceMs} ms after its abort signal; ${onStuck === 'restart' ? 'this process exits when its other jobs are done' : "it keeps its slot (onStuck: 'restart' ends the process instead)"}`,
  'report.refused': ({ code }) => `the broker refused a report: ${code}`,
  'task.unserved': ({ task }) => `no connected executor serves the task ${task}; its jobs wait`,
  'request.refused': ({ code }) => `the broker refused a request: ${code}`,
};

/** Creates the default event listener of one executor or client, which writes to standard error. */
export function stderrLog(who: 'executor' | 'client'): EventListener {
  const writtenAt = new Map<string, number>();
  return (event, fields) => {
    if (event === 'job.log') return writeJobLine(fields);
    const text = TEXTS[event]?.(fields);
    const now = performance.now();
    if (text === undefined || now - (writtenAt.get(text) ?? Number.NEGATIVE_INFINITY) < REPEAT_AFTER_MS) return;
    if (event === 'executor.ready') writtenAt.clear();
    else writtenAt.set(text, now);
    try {
      writeSync(2, `${who}: ${text}\n`);
    } catch {
      // Drop the line, because standard error is closed or full.
    }
  };
}

function writeJobLine({ level, jobId, task, msg }: Readonly<Record<string, unknown>>): void {
  const line = hostSettings().logsJson
    ? JSON.stringify({ level: LEVELS[String(level)], event: 'job.log', jobId, task, msg })
    : `${level} job ${jobId}: ${msg}`;
  // Unlike writeSync, console.error loses nothing on a full pipe, and unlike stderr.write it survives a closed one.
  console.error('%s', line);
}
