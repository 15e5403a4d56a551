/** Shows the progress, log, standard output and standard error of a task on another host as those of the local job. */
import { Writable } from 'node:stream';
import { type GatewayOutage, outageReport } from '@reelhost/daemon/gateway/gateway-outage';
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { outputDirOf } from '@reelhost/daemon/output/pieces';
import { OutputWriter } from '@reelhost/daemon/output/writer';
import type { MediaSession, SessionEvent } from '@reelhost/engine';
import type { TaskContext } from '@reelhost/sdk';
import { checkLeftovers } from '../files/output-rule.js';
import { keepWarnings } from '../program/job-warnings.js';
import { StderrLog } from '../program/stderr-log.js';
import { fieldsOf, type TaskReply } from './task-op.js';

const MAX_DETAIL_CHARS = 300;

type Report = Parameters<TaskContext['progress']>[0];

export class SentOutput {
  /** The runner of the latest session. */
  host = 'a runner';
  /** How many sessions the job has had. */
  sessions = 0;
  readonly #files: OutputWriter | undefined;
  readonly #warnings: string[] = [];
  #endsWithinLine = false;
  /** The latest progress report. During an outage, a report about the outage is shown instead. */
  #report: Report = { stage: 'waiting', detail: 'waiting for a host' };
  #outage: string | undefined;

  constructor(
    private readonly task: string,
    private readonly job: TaskContext,
  ) {
    const { maxOutputBytes, hostReserveBytes } = job.terms;
    const stateDir = stateDirOf(job.terms);
    if (stateDir !== undefined && maxOutputBytes !== undefined)
      this.#files = new OutputWriter(outputDirOf(stateDir), job, { maxOutputBytes, hostReserveBytes });
  }

  reportEvent(event: SessionEvent): void {
    if (event.type === 'opened') {
      this.sessions += 1;
      this.host = event.runnerName ?? event.runnerId ?? this.host;
      this.job.log.info(`runs on ${this.host}, as the gateway's job ${event.jobId}`);
      this.#progress(`on ${this.host}`);
    } else if (event.type === 'waiting') {
      const what = event.isBusy ? 'a free host' : `a host that offers ${this.task}: ${event.why}`;
      this.#show({ stage: 'waiting', detail: `waiting for ${what}`.slice(0, MAX_DETAIL_CHARS) });
    } else if (event.type === 'progress') {
      const { stage, detail, percent } = event;
      const what = stage === 'paused' ? `suspended, ${detail}` : detail || stage;
      this.#progress(stage === 'upload' || stage === 'download' ? stage : `on ${this.host}: ${what}`, percent);
    } else if (event.type === 'lost') {
      this.job.log.warn(`left ${this.host}: ${event.why}`);
      this.#progress(`left ${this.host}`);
    } else if (event.type === 'warning') this.job.log.warn(event.why);
  }

  reportOutage(outage: GatewayOutage | undefined): void {
    const report = outage && outageReport(outage);
    if (report?.detail === this.#outage) return;
    this.#outage = report?.detail;
    this.job.progress(report ?? this.#report);
  }

  /**
   * Fetches standard output that did not fit into the reply. Call it after the output files are fetched: a failure
   * there can make the task run again, and text that was already added to the job's output cannot be removed.
   */
  async fetch(session: MediaSession, { stdout }: TaskReply): Promise<void> {
    if (stdout === undefined) return;
    const write = (chunk: Buffer, _encoding: string, done: () => void): void => {
      this.#files?.write('stdout', chunk);
      done();
    };
    await session.publish(stdout.path, new Writable({ write }));
  }

  /**
   * Writes the standard output and standard error from a finished task's reply to the job's output, and logs the
   * latter.
   */
  write({ resultJson, error, stderr, stdout: fetched }: TaskReply): void {
    const { stdout, stdoutBytes } = fieldsOf(error === undefined ? JSON.parse(resultJson) : error.details);
    if (typeof stdout === 'string' && stdoutBytes === undefined && fetched === undefined)
      this.#files?.write('stdout', Buffer.from(stdout));
    this.#files?.write('stderr', Buffer.from(stderr));
    this.#endsWithinLine = /[^\n]$/.test(stderr);
    const log = new StderrLog(this.job.log.info);
    log.feed(Buffer.from(stderr));
    log.end();
    // Log the runner's name again, because the short view of a job shows only the end of its log.
    if (stderr !== '') this.job.log.info(`ran on ${this.host}`);
  }

  /** Adds warnings to the job's log and output, where they can also explain a failure. Call it after `write`. */
  warn(warnings: readonly string[] = []): void {
    for (const warning of warnings) {
      this.job.log.warn(warning);
      this.#files?.write('stderr', Buffer.from(`${this.#endsWithinLine ? '\n' : ''}reelhost: ${warning}\n`));
      this.#endsWithinLine = false;
      this.#warnings.push(warning);
    }
  }

  /** Warns of files that the runner did not send back. @throws TaskError `output_missing` */
  checkLeftovers({ outputs, ignored }: TaskReply, out: string | undefined): void {
    this.warn(checkLeftovers({ out, hasOutputs: outputs.length > 0, leftovers: ignored }, 'fleet'));
  }

  /**
   * Stores the warnings of the runner and of this host, so that commands such as `wait` can show them. Call it last.
   */
  keepWarnings({ warnings }: TaskReply): void {
    keepWarnings(this.job, [...warnings, ...this.#warnings]);
  }

  #show(report: Report): void {
    this.#report = report;
    if (this.#outage === undefined) this.job.progress(report);
  }

  /**
   * Reports progress under the stage `fleet`. The runner's own stage is not passed on, because its `paused` would mark
   * the local job as suspended.
   */
  #progress(detail: string, percent?: number): void {
    this.#show({
      stage: 'fleet',
      detail: detail.slice(0, MAX_DETAIL_CHARS),
      ...(percent !== undefined && { percent }),
    });
  }
}
