/**
 * One round trip to PostgreSQL: statements that are committed together. The client is in pipeline mode, so BEGIN, the
 * statements and COMMIT all leave before the first reply. After an error the server turns that COMMIT into a rollback.
 */
import { randomBytes } from 'node:crypto';
import type pg from 'pg';
import type { Row, Statement } from './database.js';

/** A statement as PostgreSQL wants it: it counts parameters, ours name them. */
interface Prepared {
  readonly name: string;
  readonly text: string;
  /** The names of `$1`, `$2` and so on. */
  readonly members: readonly string[];
}

/** A connection with what it has prepared. */
export class PreparedClient {
  readonly #prepared = new Map<string, Prepared>();
  /** If a pooler ever mixes connections, a name is unknown there rather than another statement's. */
  readonly #prefix = `s${randomBytes(6).toString('hex')}_`;
  #names = 0;

  constructor(readonly client: pg.Client) {}

  /** Runs all statements or none. Returns the rows of each. `withinMs` replaces the time limit of the client. */
  async run(statements: readonly Statement[], withinMs?: number): Promise<Row[][]> {
    const queries = statements.map(([source, values = {}]) => {
      const { name, text, members } = this.prepare(source).prepared;
      return { name, text, values: members.map((member) => values[member]) };
    });
    const isOne = queries.length === 1;
    const limit = { query_timeout: withinMs };
    const all = isOne ? queries : [{ text: 'BEGIN' }, ...queries, { text: 'COMMIT' }];
    const sent = all.map((query) => this.client.query<Row>({ ...query, ...limit }));
    // A retry must wait for all replies, so that `pg` knows what the server has prepared. The first error is the cause.
    await Promise.allSettled(sent);
    const results = await Promise.all(sent);
    return (isOne ? results : results.slice(1, -1)).map(({ rows }) => rows);
  }

  /** Names a statement. `isNew`: the server must prepare it first. */
  prepare(source: string): { readonly prepared: Prepared; readonly isNew: boolean } {
    const known = this.#prepared.get(source);
    if (known !== undefined) return { prepared: known, isNew: false };
    const members: string[] = [];
    const text = source.replace(/:([a-z]\w*)/gi, (_all, member: string) => {
      if (!members.includes(member)) members.push(member);
      return `$${members.indexOf(member) + 1}`;
    });
    this.#names += 1;
    const prepared = { name: `${this.#prefix}${this.#names}`, text, members };
    this.#prepared.set(source, prepared);
    return { prepared, isNew: true };
  }

  /** The next time the statement gets another name. @deprecated `pg` tracks what the server has prepared. */
  forget(source: string): void {
    this.#prepared.delete(source);
  }
}
