/**
 * Runs a transaction in one round trip to PostgreSQL. The client is in pipeline mode, so BEGIN, the statements and
 * COMMIT are all sent before the first reply. After an error the server turns that COMMIT into a rollback.
 */
import { randomBytes } from 'node:crypto';
import type pg from 'pg';
import type { Row, Statement } from './database.js';

/** A statement whose named parameters are converted to PostgreSQL's numbered ones. */
interface Prepared {
  readonly name: string;
  readonly text: string;
  /** The parameter names that `$1`, `$2` and so on stand for. */
  readonly members: readonly string[];
}

/** A connection and its prepared statements. */
export class PreparedClient {
  readonly #prepared = new Map<string, Prepared>();
  /** A random prefix for statement names, so that a pooler that mixes connections cannot run the wrong statement. */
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
    // Wait for all replies before throwing the first error, which caused any later ones. Otherwise a retry could start
    // before `pg` knows which statements the server has prepared.
    await Promise.allSettled(sent);
    const results = await Promise.all(sent);
    return (isOne ? results : results.slice(1, -1)).map(({ rows }) => rows);
  }

  /** Returns the prepared form of a statement, with its name. `isNew` is true at the first use on this connection. */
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
}
