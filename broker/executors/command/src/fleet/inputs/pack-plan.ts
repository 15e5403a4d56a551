/**
 * Decides which packs carry a job's files. A job reuses an earlier job's pack only if every file in the pack is
 * unchanged, and is an input of the new job too. So a batch shares its packs, and no host gets a file that its job does
 * not name.
 */

/** How many earlier packs a job may reuse. A job should have few packs, because each costs it one `stage` op. */
const MAX_REUSED = 16;
/** How many input paths, and also how many arguments, may get packs of their own. */
const MAX_OWN = 8;
/**
 * An input file or folder of at least this size gets a pack of its own, which other jobs can reuse whatever their other
 * inputs are.
 */
const OWN_PACK_BYTES = 1024 ** 2;
/** Once a pack has this size, the next file starts a new one, because a change to one file resends its whole pack. */
const FULL_PACK_BYTES = 1024 ** 3;
/** The maximum that S3 accepts in one PUT. Only a single file makes a larger pack. */
const MAX_PACK_BYTES = 5 * 1024 ** 3;

export interface PlannedFile {
  /** A fingerprint that is equal for the same file with the same content. */
  readonly version: string;
  readonly bytes: number;
  /** The input path under which the file was found, and the argument in which the user has named that path. */
  readonly under: { readonly argument: string; readonly place: string };
}

export interface KnownPack {
  readonly versions: readonly string[];
  readonly bytes: number;
}

/** Assigns the version of each non-empty file to exactly one pack, which is either reused or new. */
export function planPacks<File extends PlannedFile, Pack extends KnownPack>(
  files: readonly File[],
  known: Iterable<Pack>,
): { reused: Pack[]; fresh: File[][] } {
  const left = new Map(files.filter(({ bytes }) => bytes > 0).map((file) => [file.version, file]));
  const reused: Pack[] = [];
  for (const pack of [...known].sort((a, b) => b.bytes - a.bytes)) {
    if (reused.length === MAX_REUSED || !pack.versions.every((version) => left.has(version))) continue;
    reused.push(pack);
    for (const version of pack.versions) left.delete(version);
  }
  const byPath = groupBy([...left.values()], ({ under }) => under.place).sort((a, b) => bytesOf(b) - bytesOf(a));
  const own = byPath.slice(0, MAX_OWN).filter((group) => bytesOf(group) >= OWN_PACK_BYTES);
  const byArgument = groupBy(byPath.slice(own.length).flat(), ({ under }) => under.argument);
  const groups = [...own, ...byArgument.slice(0, MAX_OWN), byArgument.slice(MAX_OWN).flat()];
  return { reused, fresh: groups.flatMap(splitBySize) };
}

export function bytesOf(files: readonly { readonly bytes: number }[]): number {
  return files.reduce((sum, { bytes }) => sum + bytes, 0);
}

function groupBy<File>(files: readonly File[], keyOf: (file: File) => string): File[][] {
  const groups = new Map<string, File[]>();
  for (const file of files) {
    const group = groups.get(keyOf(file)) ?? [];
    group.push(file);
    groups.set(keyOf(file), group);
  }
  return [...groups.values()];
}

function splitBySize<File extends PlannedFile>(files: readonly File[]): File[][] {
  const packs: File[][] = [];
  let bytes = FULL_PACK_BYTES;
  for (const file of files) {
    if (bytes >= FULL_PACK_BYTES || bytes + file.bytes > MAX_PACK_BYTES) {
      packs.push([]);
      bytes = 0;
    }
    packs.at(-1)?.push(file);
    bytes += file.bytes;
  }
  return packs;
}
