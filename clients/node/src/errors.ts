// Reads the database's error code from the errors of pg, mysql2 and Prisma.

export const UNIQUE_VIOLATIONS = new Set(["23505", "1062"]);
// A value or a constraint (SQLSTATE classes 22 and 23), an index row that is too large, or a trigger's error.
const POSTGRES_REFUSALS = /^(22...|23...|54000|P0001)$/;
// The same by MySQL's and MariaDB's numbers, because their SQLSTATE is often the general HY000.
const MYSQL_REFUSALS = [1048, 1062, 1264, 1265, 1292, 1366, 1406, 1451, 1452, 1644, 1690, 3140, 3819, 4025];
// Prisma's own codes for a lost connection, a timeout and a deadlock.
const PRISMA_OUTAGES = /^P(1\d{3}|2024|2028|2034|2037)$/;
const CAUSES_MAX = 16;

interface DriverError {
  code?: unknown;
  severity?: string;
  errno?: number;
  sqlState?: string;
  originalCode?: string;
  meta?: { driverAdapterError?: unknown };
  cause?: unknown;
}

/** Returns PostgreSQL's SQLSTATE or MySQL's error number, from the error or from one of its causes. */
export function databaseCode(error: unknown): string | undefined {
  for (let depth = 0; depth < CAUSES_MAX && error; depth++) {
    const { code, severity, errno, sqlState, originalCode, meta, cause } = error as DriverError;
    if (typeof code === "string" && (severity || PRISMA_OUTAGES.test(code))) return code;
    if (sqlState && errno) return String(errno);
    if (originalCode) return originalCode;
    error = meta?.driverAdapterError ?? cause;
  }
  return undefined;
}

/** Returns true if the database refused the message's data, so that a retry would fail too. */
export function isRefusal(code: string): boolean {
  return POSTGRES_REFUSALS.test(code) || MYSQL_REFUSALS.includes(Number(code));
}
