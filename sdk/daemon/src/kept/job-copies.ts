/**
 * Knows where the copies of one job's results lie, and moves them between the state directory and the output folder.
 *
 * The state directory has a kept folder of its own. With OUT as a digest of the output folder, it holds:
 * - `spare/OUT/NAME.~TIME~`, the spare copies
 * - `lasting/OUT/JOB/ORIGIN/NAME.~TIME~`, any other copy until it is settled. Once the job has no order any more, the
 *   next job in that output folder settles what is left
 *
 * A move never throws. If it fails, the copy stays where it is.
 */
import { hash } from 'node:crypto';
import { readdir } from 'node:fs/promises';
import { keptFolderIn } from '../fs/kept-folder.js';
import { type EarlierFile, type Origin, type Place, WatchedJob } from '../tasks/watched-job.js';
import { type ByteName, pathBelow } from './byte-paths.js';
import { roomIn, takes } from './copy-plan.js';
import { limitEdited } from './edited-copies.js';
import { inBatches } from './in-batches.js';
import { dropCopy, type KeepError, moveToKept, type Original } from './kept-copies.js';
import { newestCopyIn } from './newest-copies.js';
import { KIND_OF } from './origins.js';
import { entryAt, isCopyOf } from './same-content.js';
import { capSpares, ENDING, limitSpares, NEWEST_BYTES } from './spare-copies.js';

export type Copy = Pick<EarlierFile, 'name' | 'origin' | 'place'> & { readonly copy: ByteName };

/** Stands for the job of a copy that could not be moved. No order has this id. */
const NO_JOB = 'left';

export class JobCopies {
  readonly #out: string;

  /** @param reserveBytes the space that must stay free in the state directory */
  constructor(
    private readonly job: WatchedJob,
    private readonly folder: string,
    private readonly reserveBytes = 0,
  ) {
    this.#out = hash('sha256', folder).slice(0, 12);
  }

  pathOf({ copy, place }: Pick<Copy, 'copy' | 'place'>): Buffer {
    return pathBelow(keptFolderIn(this.#parentOf(place)), copy);
  }

  drop({ copy, place }: Pick<Copy, 'copy' | 'place'>): Promise<void> {
    return dropCopy(this.#parentOf(place), copy);
  }

  /** Returns the name and the kind of a result's copy in the kept folder of `place`. */
  originalIn(place: Place, { name, origin }: Pick<Copy, 'name' | 'origin'>, job = this.job.id): Original {
    if (place === 'kept') return { name, kind: KIND_OF[origin] };
    if (origin === 'own') return { name: `${this.#out}/${name}` as ByteName, kind: 'spare' };
    return { name: `${this.#out}/${job}/${origin}/${name}` as ByteName, kind: 'lasting' };
  }

  /**
   * Returns a function that finds an earlier copy with a result's content, so that a folder that is refilled every night
   * has each file copied once. It takes a spare copy out of the reach of sweeps.
   */
  equalCopyFinder(): (file: Pick<Copy, 'name' | 'origin'>, path: Buffer) => Promise<Copy | undefined> {
    const newest = { state: newestCopyIn(this.job.stateDir), kept: newestCopyIn(this.folder) };
    return async ({ name, origin }, path) => {
      const find = async (place: Place, as: Origin): Promise<Copy | undefined> => {
        const copy = await newest[place](this.originalIn(place, { name, origin: as }));
        return copy && (await isCopyOf(path, this.pathOf({ copy, place }))) ? { name, origin, copy, place } : undefined;
      };
      const lasting = await find('kept', 'inherited');
      if (lasting !== undefined || origin !== 'foreign') return lasting && { ...lasting, place: undefined };
      const spare = (await find('state', 'own')) ?? (await find('kept', 'own'));
      if (spare === undefined) return undefined;
      const [moved] = await this.#move([spare], spare.place as Place);
      return moved === spare ? undefined : moved;
    };
  }

  /**
   * Moves those copies to the kept folder of the output folder that are in the state directory and are not spare.
   * @param isReachable false if the output folder's disk has gone, so that the copies must wait for a later job
   * @returns all `copies` that still exist, in their new places
   */
  async moveOut(copies: readonly Copy[], isReachable = true): Promise<Copy[]> {
    const isWaiting = ({ copy, place }: Copy): boolean => place === 'state' && copy.startsWith('lasting/');
    const waiting = await this.#existing(copies.filter(isWaiting));
    const moved = isReachable ? await this.#move(waiting, 'kept') : waiting;
    const isStuck = (each: Copy): boolean => isWaiting(each) && each.copy.split('/')[2] !== NO_JOB;
    const left = await this.#move(moved.filter(isStuck), 'state', NO_JOB);
    return [...moved.filter((each) => !isStuck(each)), ...left, ...copies.filter((each) => !isWaiting(each))];
  }

  /** Turns copies into spare ones, which go to the state directory if they fit there. @returns as {@link moveOut} */
  async makeSpare(copies: readonly Copy[]): Promise<Copy[]> {
    if (copies.length === 0) return [];
    const room = await roomIn(this.job.stateDir, this.reserveBytes);
    room.bytes = Math.min(room.bytes, NEWEST_BYTES);
    const spares: Copy[][] = [];
    const targets: Record<Place, Copy[]> = { state: [], kept: [] };
    for (const each of copies) {
      const stats = await entryAt(this.pathOf(each));
      if (stats === undefined) continue;
      const fits = each.place === 'state' || takes(room, { origin: 'own', bytes: Number(stats.size) });
      targets[fits ? 'state' : 'kept'].push({ ...each, origin: 'own' });
    }
    for (const place of ['state', 'kept'] as const) spares.push(await this.#move(targets[place], place));
    return spares.flat();
  }

  /** Lists the copies that other jobs in this output folder have left in the state directory, oldest first. */
  async leftovers(): Promise<Copy[]> {
    const { stateDir } = this.job;
    const [kept, top] = [keptFolderIn(stateDir), `lasting/${this.#out}`];
    const jobs = await readdir(`${kept}/${top}`).catch(() => []);
    const folders = jobs.filter((id) => !new WatchedJob(stateDir, id).hasOrder()).map((id) => `${top}/${id}`);
    const copies: Copy[] = [];
    // The loop also visits the folders that it adds.
    for (const folder of folders) {
      const entries = readdir(pathBelow(kept, folder as ByteName), { encoding: 'buffer', withFileTypes: true });
      for (const entry of await entries.catch(() => [])) {
        const copy = `${folder}/${entry.name.toString('latin1')}` as ByteName;
        const [origin = '', ...parts] = copy.replace(ENDING, '').split('/').slice(3);
        if (entry.isDirectory()) folders.push(copy);
        else if (Object.hasOwn(KIND_OF, origin) && ENDING.test(copy))
          copies.push({ name: parts.join('/') as ByteName, origin: origin as Origin, copy, place: 'state' });
      }
    }
    const timeOf = ({ copy }: Copy): number => Number(ENDING.exec(copy)?.slice(1).join(''));
    return copies.sort((a, b) => timeOf(a) - timeOf(b));
  }

  /**
   * Removes the older copies that these new ones push out.
   * @param hasFailed leaves each name's spare copies, because the remains of failures would push out the last good result
   */
  async limit(copies: readonly Copy[], hasFailed: boolean): Promise<void> {
    const copiesIn = (parent: string): ByteName[] =>
      copies.filter(({ place }) => this.#parentOf(place) === parent).map(({ copy }) => copy);
    const { stateDir } = this.job;
    for (const parent of hasFailed ? [] : [stateDir, this.folder]) await limitSpares(parent, copiesIn(parent));
    await limitEdited(this.folder, copiesIn(this.folder));
    if (copiesIn(stateDir).length > 0) await capSpares(stateDir, copiesIn(stateDir));
  }

  #parentOf(place: Place | undefined): string {
    return place === 'state' ? this.job.stateDir : this.folder;
  }

  async #existing(copies: readonly Copy[]): Promise<Copy[]> {
    const entries = await inBatches(copies, (each) => entryAt(this.pathOf(each)));
    return copies.filter((_, at) => entries[at] !== undefined);
  }

  /** Removes each copy from its old place only when it is on the disk in the new one. */
  async #move(copies: readonly Copy[], place: Place, job?: string): Promise<Copy[]> {
    const originals = copies.map((each) => ({ ...this.originalIn(place, each, job), through: this.pathOf(each) }));
    let isDurable = true;
    const moved = await moveToKept(this.#parentOf(place), originals).catch((error: KeepError) => {
      isDurable = false;
      return error.copies;
    });
    return inBatches([...copies.entries()], async ([at, old]) => {
      const copy = moved[at];
      if (copy === undefined) return old;
      const isUndone = !isDurable && (await entryAt(this.pathOf(old))) !== undefined;
      await this.drop(isUndone ? { copy, place } : old);
      return isUndone ? old : { ...old, copy, place };
    });
  }
}
