// Keeps statements on the primary behind Pgpool-II, which sends a SELECT to a standby until its transaction has
// written. It judges a text by its first statement, so BEGIN and COMMIT never share a text with another statement.
import type { Dialect } from "./driver.js";

/** Must follow ROLLBACK TO SAVEPOINT, at which Pgpool-II forgets the earlier writes. It counts any SET as a write. */
export const STAY_ON_PRIMARY = "SET LOCAL consign.has_written = on";

const ROLLBACK_TO = /^\s*rollback(\s+(work|transaction))?\s+to\b/i;

export function leavesPrimary(sql: string, dialect: Dialect): boolean {
  return dialect === "postgres" && ROLLBACK_TO.test(sql);
}

/** Extends a SELECT that ends with its WHERE clause. Pgpool-II never balances one that names a system catalog. */
export function onPrimary(select: string, dialect: Dialect): string {
  return dialect === "postgres" ? `${select} AND (true OR EXISTS (SELECT 1 FROM pg_catalog.pg_class))` : select;
}
