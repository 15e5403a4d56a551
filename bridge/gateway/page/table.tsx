/** Renders the table that every list of the dashboard uses. */
import type { ComponentChildren, JSX } from 'preact';
import type { Part } from '../src/core/fleet.ts';
import type { Group } from './groups.ts';

export function List<T>({
  title,
  part,
  empty,
  heads,
  row,
  groups,
  children,
}: {
  title: string;
  part: Part<T>;
  empty: string;
  /**
   * The name and width of each column. The widths are fixed, so that the layout does not shift when the rows change.
   */
  heads: Readonly<Record<string, string>>;
  row: (one: T) => ComponentChildren;
  /** Puts rows under headings. */
  groups?: (list: readonly T[]) => readonly Group<T>[];
  /** Controls above the table. */
  children?: ComponentChildren;
}): JSX.Element {
  const { total, list } = part;
  const rowsOf = (group: Group<T>): ComponentChildren[] => [
    group.title !== undefined && (
      <tr key={group.key} class="group">
        <th colSpan={Object.keys(heads).length}>{group.title}</th>
      </tr>
    ),
    ...group.rows.map(row),
  ];
  return (
    <section aria-label={title}>
      <h2>
        {title} <small>{total > list.length ? `${list.length} of ${total.toLocaleString('en')}` : total || ''}</small>
      </h2>
      {children}
      {list.length === 0 ? (
        <p class="soft">{empty}</p>
      ) : (
        <table>
          <thead>
            <tr>
              {Object.entries(heads).map(([head, width]) => (
                <th key={head} scope="col" style={{ width }}>
                  {head}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>{groups?.(list).flatMap(rowsOf).filter(Boolean) ?? list.map(row)}</tbody>
        </table>
      )}
    </section>
  );
}

/** Renders a table cell. `name` labels the cell on screens that are too narrow for column headings. */
export function Cell({ name, children }: { name: string; children?: ComponentChildren }): JSX.Element {
  return (
    <td data-name={name}>
      <div>{children}</div>
    </td>
  );
}
