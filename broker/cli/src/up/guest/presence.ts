/**
 * Finds out how long ago somebody last used this computer. For a desktop it queries GNOME, the X server, swayidle
 * (Wayland) and logind, in this order. A "not idle" from logind is ignored, because some desktops never report idleness
 * to it. Input on terminals counts too, including ssh sessions. If there is a desktop but no source answers for it, the
 * result is unknown.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { askProgram } from './ask-program.js';

/** The folders in which desktops and terminals can be found. */
export interface PresencePlaces {
  readonly x11: string;
  readonly runtime: string;
  readonly terminals: string;
}

const PLACES: PresencePlaces = {
  x11: '/tmp/.X11-unix',
  runtime: process.env['XDG_RUNTIME_DIR'] ?? '/nonexistent',
  terminals: '/dev/pts',
};

const GNOME_IDLE = 'org.gnome.Mutter.IdleMonitor /org/gnome/Mutter/IdleMonitor/Core org.gnome.Mutter.IdleMonitor';
/** Asks GNOME whether a program, such as a video player or a call, inhibits idleness (flag 8). */
const GNOME_BUSY = 'org.gnome.SessionManager /org/gnome/SessionManager org.gnome.SessionManager IsInhibited u 8';
const LOGIND = 'org.freedesktop.login1 /org/freedesktop/login1 org.freedesktop.login1.Manager IdleHint IdleSinceHint';
/** swayidle reports idleness after this time. */
const SWAY_SEC = 10;

/** Measures the user's idle time. Call `close` at the end, because it may start a swayidle process. */
export class Presence {
  #sway: ChildProcess | undefined;
  #swayIdleSince: number | null = null;

  constructor(private readonly places: PresencePlaces = PLACES) {}

  /** Milliseconds since the last input. Infinite without a desktop or terminal; null if a desktop cannot be queried. */
  async idleMs(now: number = Date.now()): Promise<number | null> {
    if (process.platform === 'darwin') {
      const idle = /"HIDIdleTime" = (\d+)/.exec((await askProgram('ioreg', '-c', 'IOHIDSystem')) ?? '')?.[1];
      return idle === undefined ? null : Number(idle) / 1e6;
    }
    const displays = namesIn(this.places.x11).filter((name) => /^X\d+$/.test(name));
    const hasWayland = namesIn(this.places.runtime).some((name) => /^wayland-\d+$/.test(name));
    const typed = now - this.#lastTyped();
    if (displays.length === 0 && !hasWayland) return typed;
    const desktop =
      (await gnomeIdle()) ??
      (await numberFrom('env', `DISPLAY=${(displays[0] ?? 'X0').replace('X', ':')}`, 'xprintidle')) ??
      (hasWayland ? this.#swayIdle(now) : null) ??
      (await logindIdle(now));
    return desktop === null ? null : Math.min(desktop, typed);
  }

  /** Ends the swayidle process, if one runs. */
  close(): void {
    this.#sway?.kill();
  }

  #lastTyped(): number {
    const { terminals } = this.places;
    const times = namesIn(terminals).filter((name) => /^\d+$/.test(name));
    return Math.max(
      Number.NEGATIVE_INFINITY,
      ...times.map((name) => statSync(join(terminals, name), { throwIfNoEntry: false })?.atimeMs ?? 0),
    );
  }

  #swayIdle(now: number): number | null {
    if (this.#sway === undefined) {
      const words = ['-w', 'timeout', String(SWAY_SEC), 'echo idle', 'resume', 'echo back'];
      const started = spawn('swayidle', words, { stdio: ['ignore', 'pipe', 'ignore'] });
      this.#sway = started;
      this.#swayIdleSince = null;
      started.stdout.on('data', (line: Buffer) => {
        this.#swayIdleSince = line.toString().trimEnd().endsWith('idle') ? Date.now() - SWAY_SEC * 1_000 : null;
      });
      started.on('error', () => undefined);
      // The next query starts swayidle again.
      started.on('close', () => {
        this.#sway = undefined;
      });
    }
    if (this.#sway.pid === undefined) return null;
    return this.#swayIdleSince === null ? 0 : now - this.#swayIdleSince;
  }
}

async function gnomeIdle(): Promise<number | null> {
  const call = ['--user', '--json=short', 'call'];
  const idle = await numberFrom('busctl', ...call, ...GNOME_IDLE.split(' '), 'GetIdletime');
  if (idle === null) return null;
  return (await askProgram('busctl', ...call, ...GNOME_BUSY.split(' ')))?.includes('true') === true ? 0 : idle;
}

async function logindIdle(now: number): Promise<number | null> {
  const answer = await askProgram('busctl', 'get-property', ...LOGIND.split(' '));
  const since = /^b true\s+t (\d+)/.exec(answer ?? '')?.[1];
  return since === undefined ? null : now - Number(since) / 1_000;
}

/** The first number that a program prints. */
async function numberFrom(program: string, ...args: string[]): Promise<number | null> {
  const digits = /\d+/.exec((await askProgram(program, ...args)) ?? '')?.[0];
  return digits === undefined ? null : Number(digits);
}

function namesIn(folder: string): string[] {
  try {
    return readdirSync(folder);
  } catch {
    return [];
  }
}
