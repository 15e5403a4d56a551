/**
 * Finds and runs `nvidia-smi`. A query can take seconds, can hang in the driver, and wakes a laptop's card. So it has a
 * time limit, and no process starts before the previous one has exited.
 */
import { spawn } from 'node:child_process';
import { delimiter, isAbsolute, join } from 'node:path';
import { programProblem } from '../platform/programs.js';
import { VISIBLE_DEVICES } from './cuda-variables.js';
import type { GpuQuery, Listing } from './listing.js';
import { CARD_QUERY, PROGRAM_QUERY, readListing } from './listing-text.js';

/** WSL 2 keeps the program here, and adds this folder only to the PATH of a shell. */
const WSL_FOLDER = '/usr/lib/wsl/lib';
/** Without persistence mode, each call initialises every idle card, which can take over a second for each. */
const LIMIT_MS = 20_000;
const MAX_OUTPUT_CHARS = 1_048_576;
const MAX_CAUSE_CHARS = 300;
/** The exit code for "No devices were found". */
const NO_DEVICES = 6;

type Answer = { readonly text: string } | { readonly cause: string };

/** Says how a host with this environment asks for its cards, or returns undefined if it has no `nvidia-smi`. */
export function gpuQueryOf(env: NodeJS.ProcessEnv = process.env): GpuQuery | undefined {
  const program = [...(env['PATH'] ?? '').split(delimiter).filter(isAbsolute), WSL_FOLDER]
    .map((folder) => join(folder, 'nvidia-smi'))
    .find((file) => programProblem(file, '', '/') === null);
  return program === undefined ? undefined : { nvidia_smi: program, visible_devices: env[VISIBLE_DEVICES] };
}

export class NvidiaSmi {
  /** Kills the running process. It stays set after the time limit, until that process has exited. */
  #kill: (() => void) | undefined;

  constructor(private readonly limitMs: number = LIMIT_MS) {}

  /** Lists the host's cards and their programs. It never rejects. Call it again only after it has resolved. */
  async list({ nvidia_smi: program, visible_devices: visible }: GpuQuery): Promise<Listing> {
    const cards = await this.#ask(program, CARD_QUERY);
    if ('cause' in cards) return { kind: 'failed', cause: cards.cause };
    const programs = cards.text === '' ? cards : await this.#ask(program, PROGRAM_QUERY);
    if ('cause' in programs) return { kind: 'failed', cause: programs.cause };
    return readListing(cards.text, programs.text, visible);
  }

  close(): void {
    this.#kill?.();
  }

  #ask(program: string, query: string): Promise<Answer> {
    const hung = { cause: `nvidia-smi has not answered within ${this.limitMs / 1000} s` };
    if (this.#kill !== undefined) return Promise.resolve(hung);
    return new Promise<Answer>((resolve) => {
      // The group also holds the children of a wrapper script.
      const child = spawn(program, [query, '--format=csv,noheader,nounits'], {
        cwd: '/',
        stdio: ['ignore', 'pipe', 'pipe'],
        detached: true,
      });
      const output = { stdout: '', stderr: '' };
      for (const name of ['stdout', 'stderr'] as const)
        child[name]?.setEncoding('utf8').on('data', (text: string) => {
          if (output[name].length < MAX_OUTPUT_CHARS) output[name] += text;
        });
      const kill = (): void => {
        killGroup(child.pid);
        // A process that hangs in the driver survives the signal, and must not keep this one from exiting.
        child.stdout?.destroy();
        child.stderr?.destroy();
        child.unref();
        resolve(hung);
      };
      const timer = setTimeout(kill, this.limitMs).unref();
      const end = (answer: Answer): void => {
        clearTimeout(timer);
        if (this.#kill === kill) this.#kill = undefined;
        resolve(answer);
      };
      this.#kill = kill;
      child.on('error', (error) => end(unstarted(error)));
      child.on('close', (code, signal) => end(answerOf(code ?? signal, output.stdout, output.stderr)));
    }).catch(unstarted);
  }
}

function unstarted({ code, message }: NodeJS.ErrnoException): Answer {
  return { cause: `nvidia-smi cannot be started (${code ?? message})` };
}

/** The program prints its errors on standard output. */
function answerOf(end: number | string | null, stdout: string, stderr: string): Answer {
  if (end === 0) return { text: stdout };
  if (end === NO_DEVICES) return { text: '' };
  const lines = `${stderr}\n${stdout}`.split('\n').map((line) => line.trim());
  const why = lines.find((line) => line !== '' && !/^\d+,/.test(line))?.slice(0, MAX_CAUSE_CHARS);
  const how = typeof end === 'number' ? `exited with code ${end}` : `was ended by ${end}`;
  return { cause: `nvidia-smi ${how}${why === undefined ? '' : `: ${why}`}` };
}

function killGroup(pid: number | undefined): void {
  try {
    if (pid !== undefined) process.kill(-pid, 'SIGKILL');
  } catch {
    // It has ended meanwhile.
  }
}
