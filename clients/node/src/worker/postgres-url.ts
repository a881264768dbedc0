// Turns the settings of node-postgres into a URL for consign.
import { Socket } from "node:net";
import type { PoolDescription } from "../driver.js";
import { cannotDerive, formatUrl, queryOf, refuseIgnoredTls, requireKnownTls } from "./database-url.js";

/** The URL parameter from which pg reads the file for each TLS setting. */
const TLS_FILES = { ca: "sslrootcert", cert: "sslcert", key: "sslkey" };

export type PgClientClass = new (settings: object) => {
  connection?: { stream?: unknown };
  connectionParameters: {
    host: string;
    port: number;
    user?: string;
    password?: unknown;
    database?: string;
    options?: string;
    ssl?: boolean | string | { rejectUnauthorized?: boolean };
  };
};

export function describePgPool(pool: object): PoolDescription {
  const { Client, options = {} } = pool as { Client?: PgClientClass; options?: { max?: number } };
  return { size: options.max, url: () => postgresUrl(Client, options) };
}

export function postgresUrl(Client: PgClientClass | undefined, settings: object): string {
  const ownTransport = "the pool does not connect through a plain socket of pg";
  if (!Client || Reflect.get(settings, "stream")) throw cannotDerive(ownTransport);

  // A client that never connects shows how pg merges its settings, its URL, the variables and its defaults.
  const client = new Client(settings);
  if (!(client.connection?.stream instanceof Socket)) throw cannotDerive(ownTransport);
  const { host, port, user, password, database, options, ssl } = client.connectionParameters;
  if (typeof password === "function") throw cannotDerive("the pool gets its password from a function");

  const written = writtenParameters(settings);
  if (!ssl) {
    // pg reads the files' parameters, but `sslmode=disable` overrides them.
    const files = written.sslmode === "disable" ? Object.values(TLS_FILES) : [];
    const others = Object.entries(written).filter(([name]) => !files.includes(name));
    // pg takes a PGSSLMODE that it does not know for no TLS.
    const PGSSLMODE = (written.sslmode ?? written.ssl) === undefined ? process.env.PGSSLMODE : undefined;
    refuseIgnoredTls({ ...Object.fromEntries(others), PGSSLMODE }, "write sslmode=verify-full in the pool's URL");
  }

  const isSocket = host.startsWith("/");
  return formatUrl({
    scheme: "postgres",
    host: isSocket ? "localhost" : host,
    port,
    user,
    password: password as string | null | undefined,
    database,
    parameters: {
      host: isSocket ? host : undefined,
      options,
      pgbouncer: written.pgbouncer,
      // Without a stated mode, consign would verify a public host that the pool reaches without TLS.
      sslmode: written.sslmode === "disable" ? "disable" : "prefer",
      ...(ssl ? tlsParameters(typeof ssl === "object" ? ssl : {}, written) : {}),
    },
  });
}

/** Returns the parameters of the application's URL. Knex has already moved them into the settings. */
function writtenParameters(settings: { connectionString?: string }): Record<string, string | undefined> {
  return { ...settings, ...queryOf(settings.connectionString) };
}

/** pg verifies the server for every mode that enables TLS, even for `sslmode=require`, unless told not to. */
function tlsParameters(
  ssl: { rejectUnauthorized?: boolean },
  written: Record<string, string | undefined>,
): Record<string, string | undefined> {
  const files = Object.entries(TLS_FILES).filter(([, parameter]) => written[parameter]);
  requireKnownTls(ssl, ["rejectUnauthorized", ...files.map(([setting]) => setting)]);

  const isVerified = ssl.rejectUnauthorized !== false;
  return {
    sslmode: isVerified ? "verify-full" : "require",
    sslrootcert: isVerified ? (written.sslrootcert ?? process.env.NODE_EXTRA_CA_CERTS) : undefined,
    sslcert: written.sslcert,
    sslkey: written.sslkey,
  };
}
