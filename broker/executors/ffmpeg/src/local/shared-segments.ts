/**
 * Keeps a watch's job from changing a segment of another playlist, even where the job may replace files. Names collide
 * easily: `part10.ts` is the eleventh segment of `part.m3u8` and the first of `part1.m3u8`. A playlist is another one if
 * it remains after the delivery, so that includes an earlier playlist of the same video that its owner has edited.
 *
 * The jobs of one output folder take turns from this check until their files have their names.
 */
import { rm } from 'node:fs/promises';
import { basename, dirname, extname, join, relative } from 'node:path';
import { type FinishedFile, type FoundFile, fileMark } from '@reelhost/daemon/encodes/local-run';
import { haveSameBytes } from '@reelhost/daemon/fs/same-bytes';
import { JobTurns } from './job-turns.js';
import { isWithin, type Playlist, PlaylistIndexes, pathsIn, readPlaylist, type SearchScope } from './playlist-index.js';
import { playsAlike, segmentTaken } from './segments.js';

type Outputs = readonly { readonly path: string }[];

export class SharedSegments {
  readonly #turns = new JobTurns();
  readonly #indexes = new PlaylistIndexes();

  /**
   * Calls `giveNames` with the files to deliver. They lack a header that would replace an equivalent one of another
   * playlist.
   * @param found undefined for a job of `reelhost run`, which replaces what its user has named
   * @param giveNames returns the final path of each file
   * @throws TaskError output_exists, before any file is replaced
   */
  async protect<Named extends Outputs>(
    found: FoundFile | undefined,
    finished: readonly FinishedFile[],
    giveNames: (files: readonly FinishedFile[]) => Promise<Named>,
  ): Promise<Named> {
    if (found === undefined) return giveNames(finished);
    const own = new Set(found.results);
    const hasSegments = finished.some(({ isSegment }) => isSegment);
    if (!hasSegments && !finished.some((file) => replacesForeignFile(file, own))) return giveNames(finished);
    const playlists = new Map<string, Playlist>();
    for (const { beside, to } of hasSegments ? finished : []) {
      const playlist = await readPlaylist(beside, to);
      if (playlist !== undefined) playlists.set(to, playlist);
    }
    return this.#turns.run(found.outFolder ?? '', async () => {
      const files = await new Delivery(found, finished, playlists, this.#indexes).check();
      const outputs = await giveNames(files);
      for (const [at, { to }] of files.entries()) {
        const playlist = playlists.get(to);
        if (playlist !== undefined) this.#indexes.add({ ...playlist, path: outputs[at]?.path ?? to });
      }
      return outputs;
    });
  }
}

/** One job's check. It reads each other playlist at most once. */
class Delivery {
  /** The paths whose present files will not remain. */
  readonly #replaced: Set<string>;
  readonly #aliases: ReadonlyMap<string, readonly string[]>;
  readonly #suggesters = new Map<string, ((path: string) => Iterable<string>)[]>();
  readonly #others = new Map<string, { readonly paths: ReadonlySet<string>; readonly isStream: boolean }>();

  /** @param playlists the job's own, by their destinations */
  constructor(
    private readonly found: FoundFile,
    private readonly finished: readonly FinishedFile[],
    private readonly playlists: ReadonlyMap<string, Playlist>,
    private readonly indexes: PlaylistIndexes,
  ) {
    this.#replaced = new Set(finished.filter(({ replaces }) => replaces).map(({ to }) => to));
    this.#aliases = aliasesOf(finished, playlists);
  }

  async check(): Promise<FinishedFile[]> {
    const own = new Set(this.found.results);
    const files = new Map(this.finished.map((file) => [file, file]));
    const isVariant = ({ to }: FinishedFile): number => Number(this.playlists.has(to));
    // Check the playlists first, because one that another master playlist shares protects its segments too.
    for (const file of this.finished.filter(({ replaces }) => replaces).sort((a, b) => isVariant(b) - isVariant(a))) {
      if (file.isSegment === true && fileMark(file.to) === undefined) {
        // Require a free name to stay free, because another host or a restarted job may deliver at the same time.
        files.set(file, { ...file, replaces: false });
        continue;
      }
      const isMediaSegment = file.isSegment === true && !this.playlists.has(file.to);
      // A list that names this input's own video or playlist is meant to get its new version.
      if (!isMediaSegment && !replacesForeignFile(file, own)) continue;
      const other = await this.#findOther(file);
      if (other === undefined) continue;
      this.#replaced.delete(file.to);
      if (await haveSameBytes(file.beside, file.to)) continue;
      if (!(await playsAlike(file)))
        throw segmentTaken(`${file.to} would get other content, but ${other} plays it`, 'that playlist');
      await rm(file.beside);
      files.delete(file);
    }
    return [...files.values()];
  }

  /** Returns a remaining playlist that names the file's destination. */
  async #findOther({ to, isSegment = false }: FinishedFile): Promise<string | undefined> {
    for (const suggest of await this.#suggestersFor(dirname(to))) {
      for (const path of [to, ...(this.#aliases.get(to) ?? [])]) {
        for (const other of suggest(path)) {
          if (this.#replaced.has(other)) continue;
          const { paths, isStream } = await this.#read(other);
          if (paths.has(path) && (isSegment || isStream)) return other;
        }
      }
    }
    return undefined;
  }

  async #read(path: string): Promise<{ readonly paths: ReadonlySet<string>; readonly isStream: boolean }> {
    let other = this.#others.get(path);
    if (other === undefined) {
      const playlist = (await readPlaylist(path)) ?? { path, entries: [], isStream: false };
      other = { paths: pathsIn(playlist), isStream: playlist.isStream };
      this.#others.set(path, other);
    }
    return other;
  }

  async #suggestersFor(folder: string): Promise<((path: string) => Iterable<string>)[]> {
    let suggesters = this.#suggesters.get(folder);
    if (suggesters === undefined) {
      suggesters = [];
      for (const scope of this.#scopesFor(folder)) suggesters.push(await this.indexes.open(scope));
      this.#suggesters.set(folder, suggesters);
    }
    return suggesters;
  }

  /**
   * Returns where playlists may name the files of `folder`: in it, above it within the output folder, and wherever the
   * same command puts the playlists of other videos.
   */
  #scopesFor(folder: string): SearchScope[] {
    const top = this.found.outFolder ?? folder;
    const depths = new Map([[folder, 0]]);
    for (let above = folder; above !== top && isWithin(above, top); above = dirname(above))
      depths.set(dirname(above), 0);
    for (const home of new Set([...this.playlists.keys()].map((path) => dirname(path)))) {
      const common = [...depths.keys()].find((above) => isWithin(home, above)) ?? home;
      const depth = common === home ? 0 : relative(common, home).split('/').length;
      depths.set(common, Math.max(depths.get(common) ?? 0, depth));
    }
    const extensions = new Set(this.finished.map(({ to }) => extname(to)));
    for (const path of this.playlists.keys()) extensions.delete(extname(path));
    const skipped = [...extensions].sort();
    return [...depths].map(([within, depth]) => ({ folder: within, depth, skipped }));
  }
}

/** Whether the output would replace a file that lacks the fingerprints `own` of its input's earlier results. */
function replacesForeignFile({ replaces, to }: FinishedFile, own: ReadonlySet<string>): boolean {
  const mark = replaces ? fileMark(to) : undefined;
  return mark !== undefined && !own.has(mark);
}

/**
 * Maps each segment to the paths that the job's playlists give for it, where those are not its own. That happens with
 * `-hls_base_url`, or if the segments go to another folder. Other videos' playlists then give the same paths.
 */
function aliasesOf(finished: readonly FinishedFile[], playlists: ReadonlyMap<string, Playlist>): Map<string, string[]> {
  const destinations = new Set(finished.map(({ to }) => to));
  const byName = new Map([...destinations].map((to) => [basename(to), to]));
  const lengths = [...new Set([...byName.keys()].map(({ length }) => length))].sort((a, b) => b - a);
  const aliases = new Map<string, string[]>();
  for (const { path, entries } of playlists.values()) {
    for (const entry of new Set(entries)) {
      const given = join(dirname(path), entry);
      if (destinations.has(given)) continue;
      const to = lengths.map((length) => byName.get(entry.slice(-length))).find((match) => match !== undefined);
      if (to !== undefined) aliases.set(to, [...(aliases.get(to) ?? []), given]);
    }
  }
  return aliases;
}
