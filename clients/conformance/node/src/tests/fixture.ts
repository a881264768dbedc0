import { randomInt, randomUUID } from "node:crypto";
import { it } from "node:test";
import {
  type Handler,
  type HandlerOptions,
  Inbox,
  type Result,
  type Store,
  type StoreOptions,
} from "consign-outbox";
import { dialect, type Library, url } from "../library.js";

export const schema = process.env.SCHEMA || undefined;
export const prefix = schema ? `${schema}.` : "";

export function test(name: string, body: () => Promise<void> | void): void {
  void it(name, body);
}

export function newId(): string {
  return randomUUID().replaceAll("-", "");
}

export function newAccountId(): number {
  return randomInt(1000, 2 ** 31 - 10);
}

export function fail(): Promise<never> {
  return Promise.reject(new Error("failed on request"));
}

/** Matches an error or its cause, because Drizzle wraps errors. */
export function causedBy(pattern: RegExp): (error: Error) => boolean {
  return (error) => pattern.test(`${error.message} ${(error.cause as Error | undefined)?.message}`);
}

/** A promise that the test resolves, to hold a step back. */
export function gate(): { opened: Promise<void>; open: () => void } {
  let open = () => {};
  const opened = new Promise<void>((resolve) => (open = resolve));
  return { opened, open };
}

export class Fixture<Tx> {
  readonly store: Store<Tx>;
  readonly warnings: string[] = [];

  private constructor(
    readonly library: Library<Tx>,
    /** Runs a statement on a connection of the test's own. */
    readonly rows: (sql: string) => Promise<Record<string, unknown>[]>,
    options: StoreOptions = {},
  ) {
    const logger = { warn: (message: string) => this.warnings.push(message) };
    this.store = library.store({ schema, logger, ...options });
  }

  static async connect<Tx>(library: Library<Tx>): Promise<Fixture<Tx>> {
    if (dialect === "mysql") {
      const connection = await (await import("mysql2/promise")).createConnection(url);
      return new Fixture(library, async (sql) => (await connection.query(sql))[0] as []);
    }
    const client = new (await import("pg")).Client(url);
    await client.connect();
    return new Fixture(library, async (sql) => (await client.query<Record<string, unknown>>(sql)).rows);
  }

  /** Returns a fixture with a new store, which has logged no warning yet. */
  withStore(options: StoreOptions = {}): Fixture<Tx> {
    return new Fixture(this.library, this.rows, options);
  }

  async write(tx: Tx, effect: string): Promise<void> {
    await this.library.execute(tx, `INSERT INTO effect (order_id) VALUES ('${effect}')`);
  }

  /** Returns how often each effect is committed. */
  async counts(...effects: string[]): Promise<number[]> {
    const rows = await this.rows(`SELECT order_id FROM effect WHERE order_id IN ('${effects.join("', '")}')`);
    return effects.map((effect) => rows.filter((row) => row.order_id === effect).length);
  }

  /** Returns a function that delivers one message to the handler, each time that it is called. */
  delivery(handler: Handler<Tx, unknown>, options: HandlerOptions<unknown> = {}): () => Promise<Result> {
    const inbox = new Inbox("node", this.store).on("Sold", options, handler);
    const message = { id: newId(), type: "Sold", body: Buffer.from("{}") };
    return () => inbox.handle(message);
  }

  /** Returns the warnings with this text, and forgets all. */
  takeWarnings(text: string): string[] {
    return this.warnings.splice(0).filter((warning) => warning.includes(text));
  }
}
