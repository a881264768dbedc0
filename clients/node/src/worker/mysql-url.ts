// Turns the settings of mysql2 into a URL for consign.
import type { PoolDescription } from "../driver.js";
import { cannotDerive, formatUrl, refuseIgnoredTls, requireKnownTls, unknownPool } from "./database-url.js";

const UNSUPPORTED = ["stream", "authPlugins", "authSwitchHandler", "passwordSha1", "password2"];

/** A part of mysql2's `ConnectionConfig`, in which it has merged its settings, its URL and its defaults. */
export interface MysqlSettings {
  host: string;
  port: number;
  user?: string;
  password?: string;
  database?: string;
  socketPath?: string;
  ssl: false | { rejectUnauthorized?: boolean; verifyIdentity?: boolean; minVersion?: string };
}

interface Pool {
  config?: { connectionLimit?: number; connectionConfig?: MysqlSettings };
}

/** Takes the pool of mysql2's callback API, which every other pool of mysql2 wraps. */
export function describeMysqlPool(value: object | undefined, written: object = {}): PoolDescription {
  const pool = value as Pool | undefined;
  const settings = pool?.config?.connectionConfig;
  if (!settings) return unknownPool("the pool does not expose its connection settings");
  return {
    size: pool.config?.connectionLimit || undefined, // 0 means no limit
    url: () => mysqlUrl(settings, written),
  };
}

/** `written` has the application's own settings, as far as they are known. mysql2 keeps none that it ignores. */
export function mysqlUrl(settings: MysqlSettings, written: object): string {
  const unsupported = UNSUPPORTED.find((name) => Reflect.get(settings, name));
  if (unsupported) throw cannotDerive(`the pool has the setting "${unsupported}"`);

  const { host, port, user, password, database, socketPath, ssl } = settings;
  if (!ssl) refuseIgnoredTls(written, "set the pool's option ssl");

  // Without a stated mode, consign would verify a public host that the pool reaches without TLS.
  const parameters = { socket: socketPath, ...(ssl ? tlsParameters(ssl) : { "ssl-mode": "preferred" }) };
  return formatUrl({ scheme: "mysql", host, port, user, password, database, parameters });
}

function tlsParameters(ssl: Exclude<MysqlSettings["ssl"], false>): Record<string, string | undefined> {
  // consign supports no version below 1.2.
  const isVersionMet = ["TLSv1", "TLSv1.1", "TLSv1.2"].includes(ssl.minVersion ?? "");
  requireKnownTls(ssl, ["rejectUnauthorized", "verifyIdentity", ...(isVersionMet ? ["minVersion"] : [])]);
  if (ssl.rejectUnauthorized === false) return { "ssl-mode": "required" };
  return {
    "ssl-mode": ssl.verifyIdentity ? "verify_identity" : "verify_ca",
    "ssl-ca": process.env.NODE_EXTRA_CA_CERTS,
  };
}
