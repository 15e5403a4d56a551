/** Converts a POSIX ACL from and to the extended attribute in which Linux shows it, and changes its entries. */

/** The kinds of entries. Linux requires them in this order. */
const TAG = { owner: 0x01, user: 0x02, owningGroup: 0x04, group: 0x08, mask: 0x10, others: 0x20 } as const;
const VERSION = 2;
const HEADER_BYTES = 4;
const ENTRY_BYTES = 8;
/** The id of an entry that names no user or group. */
const NO_ID = 0xffff_ffff;

export interface AclEntry {
  readonly tag: number;
  /** The three bits for reading, writing and executing. */
  readonly rights: number;
  readonly id: number;
}

export function decodeAcl(value: Buffer): AclEntry[] {
  const entries: AclEntry[] = [];
  for (let at = HEADER_BYTES; at < value.length; at += ENTRY_BYTES)
    entries.push({ tag: value.readUInt16LE(at), rights: value.readUInt16LE(at + 2), id: value.readUInt32LE(at + 4) });
  return entries;
}

export function encodeAcl(entries: readonly AclEntry[]): Buffer {
  const value = Buffer.alloc(HEADER_BYTES + entries.length * ENTRY_BYTES);
  let at = value.writeUInt32LE(VERSION);
  for (const { tag, rights, id } of entries.toSorted((a, b) => a.tag - b.tag || a.id - b.id)) {
    at = value.writeUInt16LE(tag, at);
    at = value.writeUInt16LE(rights, at);
    at = value.writeUInt32LE(id, at);
  }
  return value;
}

/** Returns the ACL that grants what `mode` grants, with a mask so that it can take named entries. */
export function aclOfMode(mode: number): AclEntry[] {
  const entry = (tag: number, shift: number): AclEntry => ({ tag, rights: (mode >> shift) & 0o7, id: NO_ID });
  return [entry(TAG.owner, 6), entry(TAG.owningGroup, 3), entry(TAG.mask, 3), entry(TAG.others, 0)];
}

/** Adds or replaces the entry of one user, and leaves the mask as it is. */
export function withUser(entries: readonly AclEntry[], uid: number, rights: number): AclEntry[] {
  return [...entries.filter(({ tag, id }) => tag !== TAG.user || id !== uid), { tag: TAG.user, rights, id: uid }];
}

/**
 * Rewrites the ACL of a file of the group `gid` for a file of another group. The group `gid` gets a named entry, unless
 * it has one. The file's new group gets only what every group and others had, because its members may be any of those.
 */
export function forOtherGroup(entries: readonly AclEntry[], gid: number): AclEntry[] {
  const classes = entries.filter(({ tag }) => tag === TAG.owningGroup || tag === TAG.group || tag === TAG.others);
  const shared = classes.reduce((common, { rights }) => common & rights, 0o7);
  const isNamed = entries.some(({ tag, id }) => tag === TAG.group && id === gid);
  return entries.flatMap((entry) => {
    if (entry.tag !== TAG.owningGroup) return [entry];
    return [{ ...entry, rights: shared }, ...(isNamed ? [] : [{ ...entry, tag: TAG.group, id: gid }])];
  });
}
