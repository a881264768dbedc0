import {
  type Dialect,
  type Driver,
  type Guard,
  override,
  type PoolDescription,
  refused,
  type Value,
} from "./driver.js";
import { requireLibrary, unsupportedDatabase } from "./libraries.js";
import { leavesPrimary, STAY_ON_PRIMARY } from "./pgpool.js";
import { Store, type StoreOptions } from "./store.js";
import { cannotDerive } from "./worker/database-url.js";
import { type MysqlSettings, mysqlUrl } from "./worker/mysql-url.js";
import { type PgClientClass, postgresUrl } from "./worker/postgres-url.js";

/** The parts of a Knex instance and of its client that the store uses. */
interface Internals<Tx> {
  client: Client<Tx>;
  transaction<T>(work: (tx: Tx) => Promise<T>, config?: object): Promise<T>;
  raw(sql: string, values: Value[]): Promise<unknown>;
}
interface Client<Tx> {
  dialect: string;
  /** The module pg or mysql2. */
  driver: { Client?: PgClientClass; ConnectionConfig?: new (settings: object) => MysqlSettings };
  config: { connection?: unknown };
  connectionSettings: object;
  pool?: { max?: number };
  query(connection: unknown, query: string | { sql: string }): Promise<unknown>;
  transaction(work: (tx: Tx) => unknown, ...rest: unknown[]): unknown;
}

type Rows = Record<string, unknown>[];
type PostgresResult = { rows: Rows; rowCount: number };
type MysqlResult = [Rows | { affectedRows: number }];

const DIALECTS: Record<string, Dialect | undefined> = { postgresql: "postgres", mysql: "mysql" };
/** The original of each guarded client. */
const originals = new WeakMap<object, unknown>();

/** Returns a store on Knex. Its transaction is a `Knex.Transaction`. */
export function knexStore<Tx extends { isTransaction?: boolean }>(
  knex: { transactionProvider(): () => Promise<Tx> },
  options?: StoreOptions,
): Store<Tx> {
  requireLibrary("Knex", knex, "client");
  const internals = (value: object) => value as Internals<Tx>;
  const dialect = DIALECTS[internals(knex).client.dialect];
  if (!dialect) throw unsupportedDatabase(internals(knex).client.dialect);
  const send = async (tx: Tx, sql: string, values: Value[]): Promise<PostgresResult> => {
    const result = await internals(tx).raw(sql, values);
    if (dialect === "postgres") return result as PostgresResult;
    const [rows] = result as MysqlResult;
    return Array.isArray(rows) ? { rows, rowCount: rows.length } : { rows: [], rowCount: rows.affectedRows };
  };
  const driver: Driver<Tx> = {
    dialect,
    placeholder: "?",
    transaction: (work, isolationLevel) => internals(knex).transaction(work, { isolationLevel }),
    // Guarding changes a transaction object, so a joined transaction needs a nested one.
    savepoint: (tx, work) => internals(tx).transaction(work),
    isInTransaction(tx) {
      requireLibrary("Knex", tx, "client");
      return tx.isTransaction === true;
    },
    query: async (tx, sql, values) => (await send(tx, sql, values)).rows,
    execute: async (tx, sql, values) => (await send(tx, sql, values)).rowCount,
    describePool: () => describePool(internals(knex).client),
    guard: (tx, guard) =>
      override(guardClient(tx, guard, internals(knex).client), refused(guard, "commit", "rollback")),
  };
  return new Store(driver, options);
}

function describePool<Tx>(client: Client<Tx>): PoolDescription {
  const { driver, connectionSettings } = client;
  const url = () => {
    if (typeof client.config.connection !== "object")
      throw cannotDerive("Knex has no fixed connection settings");
    if (DIALECTS[client.dialect] === "postgres") return postgresUrl(driver.Client, connectionSettings);
    if (!driver.ConnectionConfig) throw cannotDerive("the client of Knex is not mysql2");
    // mysql2 adds the parameters of `uri` to its argument, and Knex hides the password from a spread.
    const copy = Object.defineProperties({}, Object.getOwnPropertyDescriptors(connectionSettings));
    return mysqlUrl(new driver.ConnectionConfig(copy), copy);
  };
  return { size: client.pool?.max, url };
}

/** Knex sends its own COMMIT through the original client. */
function guardClient<Tx extends object>(tx: Tx, guard: Guard, root: Client<Tx>): Tx {
  const transaction = tx as Internals<Tx>;
  const client = (originals.get(transaction.client) ?? transaction.client) as Client<Tx>;
  if (client === transaction.client) stayOnPrimary(client, root);
  const guarded = Object.create(client) as Client<Tx>;
  guarded.query = (connection, query) => {
    const statement = typeof query === "string" ? { sql: query } : query;
    return guard.run(statement.sql, (sql) => client.query(connection, sql === statement.sql ? query : sql));
  };
  guarded.transaction = (work, ...rest) =>
    client.transaction((nested) => work(guardClient(nested, guard, root)), ...rest);
  originals.set(guarded, client);
  transaction.client = guarded;
  return tx;
}

/** Knex also rolls back to a savepoint through the original client, which then accepts no further statement. */
function stayOnPrimary<Tx>(client: Client<Tx>, root: Client<Tx>): void {
  if (DIALECTS[client.dialect] !== "postgres") return;
  const send = client.query.bind(client);
  client.query = (connection, query) => {
    const sent = send(connection, query);
    if (typeof query !== "string" || !leavesPrimary(query, "postgres")) return sent;
    return sent.then((result) => root.query(connection, STAY_ON_PRIMARY).then(() => result));
  };
}
