/**
 * Runs the real `runHost` with simulated time, processes and socket. Only the policy is a real file. A simulated host
 * replaces globals and Node's modules until {@link SimulatedHost.end}, so only one can exist at a time.
 */
import childProcess from 'node:child_process';
import { EventEmitter } from 'node:events';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import timers from 'node:timers/promises';
import { HOST_FILES } from '@reelhost/daemon/host/host-files';
import type { HostPolicy } from '@reelhost/protocol';
import { BrokerClient } from '@reelhost/sdk';
import { vi } from 'vitest';
import * as editedScripts from '../src/client/health/edited-scripts.js';
import * as requests from '../src/client/host/requests.js';
import * as bridgeStatus from '../src/client/state-dir/bridge-status.js';
import * as statusFile from '../src/client/state-dir/status-file.js';
import { checkConfig, type UpConfig } from '../src/config/config.js';
import type { PartPlan } from '../src/config/part.js';
import { Supervisor } from '../src/up/components/supervisor.js';
import { runHost } from '../src/up/host/host-life.js';
import { ResidentProcess } from '../src/up/os/resident-process.js';
import type { HostPlan } from '../src/up/plan/host-plan.js';
import * as partCheck from '../src/up/plan/part-check.js';
import { planParts } from '../src/up/plan/plan.js';
import { type Message, SimulatedBroker } from './simulated-broker.js';
import { Program, type ProgramDependencies } from './simulated-programs.js';

/** Simulated pids start above this number, which no real pid reaches. */
const FIRST_PID = 5_000_000;

/** The callbacks through which a test observes the host and supplies random numbers. */
export interface Observer extends Pick<ProgramDependencies, 'below' | 'onRun'> {
  /** Called when the supervisor starts a component, with a process or on standby. */
  readonly onPart: (plan: PartPlan) => void;
  readonly onSpawn: (program: Program) => void;
  /** Called before a program receives its first SIGTERM. */
  readonly onTerminate: (program: Program) => void;
  /** Called when the broker has read the policy file. */
  readonly onPolicy: (policy: HostPolicy) => void;
  readonly onLog: (event: string, fields: Message) => void;
}

export class SimulatedHost {
  readonly broker: SimulatedBroker;
  /**
   * The running programs. A resident executor stays in the set after its exit, until its child processes have ended.
   */
  readonly programs = new Set<Program>();
  /** The names of the components that die at each start. */
  readonly broken = new Set<string>();
  isDiskFull = false;
  isBrokerSlow = false;
  isPolicyRefused = false;
  policyWrites = 0;
  /** The content of the status file. */
  status: Message = {};
  exitCode: number | undefined;
  readonly #stateDir = fs.mkdtempSync(join(tmpdir(), 'reelhost-simulated-'));
  /** Replaces `process` as the source of signals, so that real signals do not reach the simulated host. */
  readonly #signals = new EventEmitter();
  readonly #children = new Map<number, EventEmitter>();
  /** The plan with which the supervisor last started each component, by name. */
  readonly #parts = new Map<string, PartPlan>();
  #text = '';
  #pids = FIRST_PID;
  #handle: (request: requests.UpRequest) => Promise<requests.UpChanges>;

  constructor(private readonly observer: Observer) {
    this.#replaceTime();
    this.#replaceFiles();
    this.#replaceProcesses();
    syncBuiltinESMExports();
    this.broker = new SimulatedBroker({
      readPolicy: () => (this.isPolicyRefused ? 'a file is in the way of a socket' : this.#readPolicy()),
      onPolicy: observer.onPolicy,
      delay: () => 1 + (this.isBrokerSlow ? observer.below(50, 'delay') ** 2 : 0),
    });
    vi.spyOn(BrokerClient, 'connect').mockImplementation((options) => this.broker.client(options));
  }

  planOf(text: string): HostPlan {
    return planOf(this.#configOf(text));
  }

  start(text: string, isLazy: boolean): void {
    const log = (_: string, event: string, fields: Message = {}): void => this.observer.onLog(event, fields);
    const output = { log, follow() {}, lastErrorOf: () => null };
    void runHost(this.planOf(text), output, planOf, async () => this.#configOf(this.#text), isLazy).then((code) => {
      this.exitCode = code;
    });
  }

  /** Sends a request to `up`, as a command would. @throws if `up` refuses it */
  request(request: requests.UpRequest): Promise<requests.UpChanges> {
    return this.#handle(request);
  }

  reload(text: string): Promise<requests.UpChanges> {
    this.#text = text;
    return this.request({ type: 'reload' });
  }

  signal(name: 'SIGINT' | 'SIGTERM'): void {
    if (this.exitCode === undefined) this.#signals.emit(name, name);
  }

  async pass(ms: number): Promise<void> {
    await vi.advanceTimersByTimeAsync(ms);
  }

  /** Stops the host, restores the replaced globals and modules, and removes the state directory. */
  async end(): Promise<void> {
    this.signal('SIGTERM');
    for (let sec = 0; sec < 60 && this.exitCode === undefined; sec++) await this.pass(1_000);
    vi.useRealTimers();
    vi.restoreAllMocks();
    vi.clearAllMocks();
    vi.unstubAllEnvs();
    syncBuiltinESMExports();
    fs.rmSync(this.#stateDir, { recursive: true });
  }

  #configOf(text: string): UpConfig {
    const file = join(this.#stateDir, 'config.toml');
    const places = { mode: 'user' as const, config: file, stateDir: this.#stateDir, socket: '/simulated/t.sock' };
    return { ...checkConfig(text, places), source: { file } };
  }

  #readPolicy(): HostPolicy {
    return JSON.parse(fs.readFileSync(join(this.#stateDir, HOST_FILES.brokerPolicy), 'utf8'));
  }

  #replaceTime(): void {
    vi.useFakeTimers({ now: Date.UTC(2026, 0, 1, 12) });
    vi.spyOn(timers, 'setTimeout').mockImplementation((ms, value) => new Promise((end) => setTimeout(end, ms, value)));
    vi.spyOn(timers, 'setImmediate').mockImplementation(() => new Promise((end) => setImmediate(end)));
  }

  #replaceFiles(): void {
    const { writeFileSync } = fs;
    vi.spyOn(fs, 'fsyncSync').mockReturnValue();
    vi.spyOn(fs, 'writeFileSync').mockImplementation((file, text) => {
      if (this.isDiskFull) throw Object.assign(new Error('no space left on device'), { code: 'ENOSPC' });
      if (String(file).includes(HOST_FILES.brokerPolicy)) this.policyWrites++;
      writeFileSync(file, text);
    });
    vi.spyOn(statusFile, 'writeUpStatus').mockImplementation((_, status) => {
      this.status = status;
    });
    vi.spyOn(bridgeStatus, 'readRemoteJobs').mockResolvedValue([]);
    vi.spyOn(editedScripts, 'fingerprintOf').mockResolvedValue(undefined);
    vi.spyOn(requests, 'serveRequests').mockImplementation((_dir, _log, handle) => {
      this.#handle = handle;
    });
  }

  #replaceProcesses(): void {
    const host = this;
    const { start } = Supervisor.prototype;
    vi.spyOn(Supervisor.prototype, 'start').mockImplementation(function (plan, ...rest) {
      host.#parts.set(plan.name, plan);
      host.observer.onPart(plan);
      start.call(this, plan, ...rest);
    });
    for (const method of ['on', 'once'] as const)
      vi.spyOn(process, method).mockImplementation((name, listener) => this.#signals.on(name, listener));
    vi.stubEnv('npm_command', undefined);
    vi.spyOn(partCheck, 'requireStartable').mockResolvedValue();
    vi.spyOn(childProcess, 'spawn').mockImplementation((_, args, options) => this.#spawn(args, options));
    vi.spyOn(process, 'kill').mockImplementation((pid, signal) => {
      if (signal === 'SIGKILL') this.kill(Math.abs(pid));
      else for (const program of this.programs) if (program.pid === pid) this.#terminate(program);
      return true;
    });
    vi.spyOn(ResidentProcess.prototype, 'endPrograms').mockImplementation(async (pid) => {
      await timers.setTimeout(this.observer.below(300, 'children'));
      for (const program of this.programs) if (program.pid === pid) this.programs.delete(program);
    });
  }

  /** Ends a simulated process as SIGKILL does. */
  kill(pid: number): void {
    this.#exit(pid, null);
    for (const program of this.programs) if (program.pid === pid) program.exit(null);
  }

  #spawn(args: readonly string[], { env, stdio }: Message): EventEmitter {
    const pid = ++this.#pids;
    const child = Object.assign(new EventEmitter(), { pid, stdio: [], stderr: null, exitCode: null, signalCode: null });
    this.#children.set(pid, child);
    this.broker.alive.add(pid);
    if (stdio.includes('ipc')) return this.#shareProcess(child);
    const plan = [...this.#parts.values()].find((part) =>
      part.executor === undefined ? args.includes(part.kind) : part.executor === env.REELHOST_EXECUTOR_NAME,
    );
    this.#run({ ...plan, env }, pid, (code) => this.#exit(pid, code));
    return child;
  }

  /** Simulates the one process that all command tasks share. */
  #shareProcess(child: EventEmitter & { pid: number }): EventEmitter {
    const tasks = new Map<string, Program>();
    const send = ({ type, part }: Message): void => {
      if (type === 'stop') return this.#terminate(tasks.get(part));
      const onExit = (exitCode: number | null): void => {
        if (exitCode !== null) setImmediate(() => child.emit('message', { type: 'ended', part, exitCode }));
      };
      tasks.set(part, this.#run(this.#parts.get(part), child.pid, onExit));
    };
    return Object.assign(child, { connected: true, send, stdin: { on() {}, end: () => this.#exit(child.pid, 0) } });
  }

  #run(plan: PartPlan, pid: number, onExit: (code: number | null) => void): Program {
    const around = {
      ...this.observer,
      broker: this.broker,
      readPolicy: () => this.#readPolicy(),
      isBroken: (name: string) => this.broken.has(name),
    };
    const program = new Program(plan, pid, around, (code) => {
      if (plan.resident === undefined) this.programs.delete(program);
      onExit(code);
    });
    this.programs.add(program);
    this.observer.onSpawn(program);
    return program;
  }

  #terminate(program: Program): void {
    if (program.isAlive && !program.isTerminated) this.observer.onTerminate(program);
    program.terminate();
  }

  #exit(pid: number, code: number | null): void {
    const child = this.#children.get(pid);
    if (!this.#children.delete(pid)) return;
    this.broker.alive.delete(pid);
    const signalCode = code === null ? 'SIGKILL' : null;
    setImmediate(() => Object.assign(child, { exitCode: code, signalCode }).emit('exit', code, signalCode));
  }
}

function planOf(config: UpConfig): HostPlan {
  return { config, parts: planParts(config, 'info', {}) };
}
