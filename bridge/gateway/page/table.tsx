/** Renders the table that every list of the dashboard uses. */
import { type ComponentChildren, createContext, type JSX } from 'preact';
import { useContext, useLayoutEffect, useRef } from 'preact/hooks';
import type { Part } from '../src/core/fleet.ts';
import type { Group } from './groups.ts';

/** The rows of a list until the user asks for more. */
export const FEW = 50;

/** `isFiltered` says whether Find has a text, and `long` has the titles of the lists that the user has expanded. */
export const ListView = createContext({
  isFiltered: false,
  long: [] as readonly string[],
  setLong: (_titles: readonly string[]): void => undefined,
});

export function List<T>({
  title,
  part,
  few = FEW,
  size,
  empty,
  mayCollapse = true,
  heads,
  row,
  groups,
  children,
}: {
  title: string;
  part: Part<T>;
  few?: number;
  /** Replaces the number of rows beside the title. */
  size?: string;
  empty: string;
  /** Whether the list shrinks to its title if no row matches Find. */
  mayCollapse?: boolean;
  /** The name and width of each column. A column gets more only if a word would not fit, so the layout rarely shifts. */
  heads: Readonly<Record<string, string>>;
  row: (one: T) => ComponentChildren;
  /** Puts rows under headings. */
  groups?: (list: readonly T[]) => readonly Group<T>[];
  /** Controls above the table. */
  children?: ComponentChildren;
}): JSX.Element {
  const { isFiltered, long, setLong } = useContext(ListView);
  const isLong = long.includes(title);
  const { total } = part;
  const list = isLong ? part.list : part.list.slice(0, few);
  const section = useRef<HTMLElement>(null);
  const focused = section.current?.contains(document.activeElement) ? (document.activeElement as HTMLElement) : null;
  // A control loses the focus when its row moves or goes. Without this, the keyboard would start again at the top.
  useLayoutEffect(() => {
    if (focused === null || document.activeElement !== document.body) return;
    (focused.isConnected ? focused : section.current)?.focus({ preventScroll: true });
  });
  const rowsOf = (group: Group<T>): ComponentChildren[] => [
    group.title !== undefined && (
      <tr key={group.key} class="group">
        <th colSpan={Object.keys(heads).length}>{group.title}</th>
      </tr>
    ),
    ...group.rows.map(row),
  ];
  if (isFiltered && mayCollapse && list.length === 0) {
    return (
      <section ref={section} aria-label={title} tabIndex={-1} class="collapsed">
        <h2>{title}</h2> no match
      </section>
    );
  }
  return (
    <section ref={section} aria-label={title} tabIndex={-1}>
      <div class="title">
        <h2>
          {title}{' '}
          <small>
            {size ?? (total > list.length ? `${list.length} of ${total.toLocaleString('en')}` : total || '')}
          </small>
        </h2>
        {total > few && (
          <button
            type="button"
            class="quiet"
            aria-label={`${isLong ? 'Show fewer' : 'Show more'}: ${title}`}
            onClick={() => setLong(isLong ? long.filter((one) => one !== title) : [...long, title])}
          >
            {isLong ? 'Show fewer' : 'Show more'}
          </button>
        )}
      </div>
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
