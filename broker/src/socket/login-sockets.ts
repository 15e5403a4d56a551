/**
 * Listens on the paths where Tay's clients look for a broker. The main socket is elsewhere, so that it survives a
 * logout (ADR 0028).
 *
 * While the owner is logged in, the broker also listens in `XDG_RUNTIME_DIR`, with one extra socket for the main socket
 * and one for each executor's socket. After the first logout, it listens on `tay.sock` beside the main socket as well.
 * It never takes a path from another broker.
 */
import { existsSync, type FSWatcher, watch } from 'node:fs';
import { basename, dirname } from 'node:path';
import { markSocketBorrowed } from '@reelhost/daemon/fs/borrowed-socket';
import type { LifeLock } from '@reelhost/daemon/fs/life-lock';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import { socketBeside } from '@reelhost/daemon/host/login-socket';
import type { Logger } from '@reelhost/daemon/log/daemon-log';
import type { HostPolicy } from '@reelhost/protocol';
import type { MaintenanceTask } from '../guards/housekeeping.js';
import { ExecutorSockets, type Privacy } from '../policy-file.js';
import { takeLock } from '../state/locks.js';
import { prepareSocketDirectory, type SocketServer } from './server.js';

/**
 * The delays after which `XDG_RUNTIME_DIR` is checked when it has changed. Several checks are needed, because logind
 * creates the directory and then mounts it, and the mount causes no file event.
 */
const CHECKS_AFTER_CHANGE_MS = [0, 50, 250, 1000];

export class LoginSockets implements MaintenanceTask {
  readonly everyMs = 5000;
  readonly #runtimeDir: string;
  readonly #inLogin: ExtraSocket;
  readonly #afterLogout: ExtraSocket;
  readonly #executors: ExecutorSockets;
  #policy: HostPolicy = {};
  #hasLoggedOut = false;
  #isClosed = false;
  #watcher: FSWatcher | undefined;
  #checks = Promise.resolve();

  constructor(
    loginSocket: string,
    mainSocket: string,
    serverAt: (path: string, executorSocket?: string, privacy?: Privacy) => SocketServer,
    private readonly log: Logger,
  ) {
    this.#runtimeDir = dirname(dirname(loginSocket));
    this.#inLogin = new ExtraSocket(loginSocket, 'own', serverAt, log);
    this.#afterLogout = new ExtraSocket(socketBeside(mainSocket, loginSocket), 'borrowed', serverAt, log);
    this.#executors = new ExecutorSockets(
      (path, privacy) => serverAt(socketBeside(loginSocket, path), path, privacy),
      () => this.#inLogin.inPlace,
      log,
    );
  }

  /** @throws LockedError, Refusal if `XDG_RUNTIME_DIR` exists, but the socket path in it is taken or unsafe */
  async listen(policy: HostPolicy = {}): Promise<void> {
    this.#policy = policy;
    try {
      if (this.#hasRuntimeDir()) await this.#inLogin.bind();
    } catch (error) {
      // The owner may have logged out meanwhile.
      if (this.#hasRuntimeDir()) throw error;
    }
    await this.#check();
    try {
      // Watch for logins, because a program that ssh starts connects at once and cannot wait for the periodic check.
      this.#watcher = watch(dirname(this.#runtimeDir), { persistent: false }, (_event, name) => {
        if (name !== basename(this.#runtimeDir)) return;
        for (const ms of CHECKS_AFTER_CHANGE_MS) setTimeout(() => this.run(), ms).unref();
      }).on('error', () => undefined);
    } catch {
      // Without a watcher, the periodic check still notices a login.
    }
  }

  follow(policy: HostPolicy): void {
    this.#policy = policy;
    this.run();
  }

  run(): void {
    this.#checks = this.#checks.then(() => this.#check());
  }

  close(): void {
    this.#isClosed = true;
    this.#watcher?.close();
    this.#executors.close();
    this.#inLogin.close();
    this.#afterLogout.close();
  }

  /** Whether the runtime directory exists or could be created. After a logout, only root can recreate it. */
  #hasRuntimeDir(): boolean {
    try {
      makePrivateFolder(this.#runtimeDir, { flush: false });
      return true;
    } catch {
      return false;
    }
  }

  async #check(): Promise<void> {
    if (this.#isClosed) return;
    if (this.#hasRuntimeDir()) await this.#inLogin.keep();
    else {
      this.#inLogin.close();
      this.#hasLoggedOut = true;
    }
    this.#executors.run();
    await this.#executors
      .follow(this.#inLogin.inPlace ? this.#policy : {})
      .catch((error: Error) => this.log.warn({ event: 'socket.not_bound', reason: error.message }));
    // Keep listening on the fallback socket after the next login too, because a Tay client looks for it only once.
    if (this.#hasLoggedOut) await this.#afterLogout.keep();
    if (this.#isClosed) this.close();
  }
}

/**
 * A socket on which the broker listens whenever it can, besides the main one. Its connections stay open if its file is
 * removed. With `claim: 'own'`, the broker locks the path. With `claim: 'borrowed'` it takes no lock, and does not use
 * the path if a lock file exists, because another broker then owns the path, even while that broker is stopped.
 */
class ExtraSocket {
  #lock: LifeLock | undefined;
  #server: SocketServer | undefined;
  #problem: string | undefined;
  #isGivenUp = false;

  constructor(
    private readonly path: string,
    private readonly claim: 'own' | 'borrowed',
    private readonly serverAt: (path: string) => SocketServer,
    private readonly log: Logger,
  ) {}

  get inPlace(): boolean {
    try {
      return this.#server?.inPlace === true && (this.#lock?.inPlace ?? !existsSync(`${this.path}.lock`));
    } catch {
      return false;
    }
  }

  async bind(): Promise<void> {
    const { path } = this;
    makePrivateFolder(dirname(path), { flush: false });
    prepareSocketDirectory({ path, automatic: false });
    if (this.claim === 'own') this.#lock = takeLock(`${path}.lock`);
    else if (existsSync(`${path}.lock`)) throw new Error(`another broker uses it; if none does, remove ${path}.lock`);
    this.#server = this.serverAt(path);
    await this.#server.listen();
    if (this.claim === 'borrowed') markSocketBorrowed(path);
  }

  /** Binds the socket unless it is still bound at its path. Logs each problem once. */
  async keep(): Promise<void> {
    if (this.#isGivenUp) return;
    try {
      if (this.inPlace) return await this.#server?.followMode();
      this.close();
      await this.bind();
      this.#problem = undefined;
      this.log.info({ event: 'socket.bound', path: this.path });
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      // If another process listens on a path that this broker does not lock (`borrowed`), never try the path again.
      // That process may be a Tay server, which has no lock file and needs the path after a restart.
      this.#isGivenUp = this.claim === 'borrowed' && code === 'socket_path_in_use';
      if (message !== this.#problem) this.log.warn({ event: 'socket.not_bound', path: this.path, reason: message });
      this.#problem = message;
    }
  }

  close(): void {
    this.#server?.close();
    this.#lock?.release();
    this.#server = undefined;
    this.#lock = undefined;
  }
}
