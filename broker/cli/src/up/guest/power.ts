/** Finds out whether this host is on battery, and keeps it awake. */
import { type ChildProcess, spawn } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { askProgram } from './ask-program.js';

const SUPPLIES = '/sys/class/power_supply';

/** Whether the computer runs on battery. Null if it has no battery, or that is unknown. */
export async function isOnBattery(supplies: string = SUPPLIES): Promise<boolean | null> {
  if (process.platform === 'darwin') {
    const source = /drawing from '(.+?)'/.exec((await askProgram('pmset', '-g', 'batt')) ?? '')?.[1];
    return source === undefined ? null : source !== 'AC Power';
  }
  const read = (name: string, fact: string): string => {
    try {
      return readFileSync(join(supplies, name, fact), 'utf8').trim();
    } catch {
      return '';
    }
  };
  let names: string[] = [];
  try {
    names = readdirSync(supplies);
  } catch {
    // A missing folder, as in most containers, means that no battery is known.
  }
  // Ignore the batteries of peripherals such as a mouse, whose scope is `Device`.
  const batteries = names.filter(
    (name) => /^(Battery|UPS)$/.test(read(name, 'type')) && read(name, 'scope') !== 'Device',
  );
  return batteries.length === 0 ? null : batteries.some((name) => read(name, 'status') === 'Discharging');
}

const MAX_REFUSAL_CHARS = 200;
const WHY = 'video work is running';
/**
 * The commands that inhibit sleep on Linux. `cat` ends with its standard input, so the host may sleep again as soon as
 * this process is gone. Never inhibit `idle`: the screen would not lock, and GNOME, logind and swayidle would report
 * our own inhibitor as user activity.
 */
const LINUX = [
  ['gnome-session-inhibit', '--inhibit', 'suspend', '--reason', WHY, 'cat'],
  ['systemd-inhibit', '--what=sleep', '--who=reelhost', `--why=${WHY}`, 'cat'],
];

/** Keeps the computer awake from `set(true)` until `set(false)`. */
export class WakeHold {
  #holder: ChildProcess | undefined;
  #isWanted = false;
  #refusal: string | null = null;

  /**
   * Why the last attempt to inhibit sleep failed, or null after a success. For example, polkit refuses a user who is
   * not logged in locally.
   */
  get refusal(): string | null {
    return this.#refusal;
  }

  /** Starts or stops inhibiting sleep. Returns whether an inhibitor runs now. */
  set(isWanted: boolean): boolean {
    const isNew = isWanted !== this.#isWanted;
    if (isNew) {
      this.#isWanted = isWanted;
      this.#holder?.kill();
      this.#holder = undefined;
      if (isWanted) this.#hold(process.platform === 'darwin' ? [['caffeinate', '-i', '-w', `${process.pid}`]] : LINUX);
    }
    if (this.#holder !== undefined && !isNew) this.#refusal = null;
    return this.#holder !== undefined;
  }

  /** Starts the first of the commands, and falls back to the next one if it exits. */
  #hold([command, ...others]: readonly (readonly string[])[], refusal?: string): void {
    const [program, ...args] = command ?? [];
    if (program === undefined) {
      this.#refusal = refusal ?? 'no program to inhibit suspend is installed';
      return;
    }
    const holder = spawn(program, args, { stdio: ['pipe', 'ignore', 'pipe'] });
    let said = '';
    holder.stderr.setEncoding('utf8').on('data', (text: string) => {
      said = (said + text).slice(0, MAX_REFUSAL_CHARS);
    });
    this.#holder = holder;
    holder.stdin.on('error', () => undefined);
    holder.on('error', () => undefined);
    holder.on('close', () => {
      if (this.#holder !== holder) return;
      this.#holder = undefined;
      const own = `${program}: ${said.trim().split('\n')[0] || 'it ended without a reason'}`;
      if (this.#isWanted) this.#hold(others, holder.pid === undefined ? refusal : own);
    });
  }
}
