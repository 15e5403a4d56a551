/**
 * Groups related jobs in the dashboard's lists. A job can join a group if its execution id has the form `GROUP:…` and
 * its name the form `TITLE / PART`. Jobs with the same sender, `GROUP` and `TITLE` form one group.
 */

export interface Member {
  readonly name: string | null;
  readonly executionId: string;
  readonly sender?: string | undefined;
}

export interface Group<T> {
  readonly key: string;
  /** Undefined for a job that belongs to no group. */
  readonly title: string | undefined;
  readonly rows: T[];
}

const SEPARATOR = ' / ';

export function membershipOf({
  name,
  executionId,
  sender = '',
}: Member): { key: string; title: string; part: string } | undefined {
  const [colon, slash] = [executionId.lastIndexOf(':'), name?.lastIndexOf(SEPARATOR) ?? -1];
  if (name === null || colon <= 0 || slash <= 0) return undefined;
  const title = name.slice(0, slash);
  return {
    key: `${sender}\n${executionId.slice(0, colon)}\n${title}`,
    title,
    part: name.slice(slash + SEPARATOR.length),
  };
}

/** Groups the rows. Each group takes the position of its first row. */
export function grouped<T extends Member>(rows: readonly T[]): Group<T>[] {
  const groups = new Map<string, Group<T>>();
  for (const [at, row] of rows.entries()) {
    const { key = String(at), title } = membershipOf(row) ?? {};
    const group = groups.get(key) ?? { key, title, rows: [] };
    groups.set(key, group);
    group.rows.push(row);
  }
  return [...groups.values()];
}
