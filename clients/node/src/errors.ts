// Reads the database's error code and the root cause from the errors of database libraries.

// Prisma's own codes for a lost connection, a timeout and a deadlock.
const PRISMA_CODES = /^P(1\d{3}|2024|2028|2034|2037)$/;
const CAUSES_MAX = 16;
// A missing table on PostgreSQL, and a missing database or table on MySQL.
const MISSING_TABLE = ["42P01", "1049", "1146"];
// A missing privilege on PostgreSQL, and for a database, a table or a column on MySQL.
const ACCESS_DENIED = ["42501", "1044", "1142", "1143"];

interface DriverError {
  code?: unknown;
  message?: unknown;
  stack?: unknown;
  severity?: string;
  errno?: number;
  sqlState?: string;
  originalCode?: string;
  meta?: { driverAdapterError?: unknown };
  cause?: unknown;
}

/** Returns PostgreSQL's SQLSTATE or MySQL's error number, from the error or from one of its causes. */
export function databaseCode(error: unknown): string | undefined {
  for (const { code, severity, errno, sqlState, originalCode } of causes(error)) {
    if (typeof code === "string" && (severity || PRISMA_CODES.test(code))) return code;
    if (sqlState && errno) return String(errno);
    if (originalCode) return originalCode;
  }
  return undefined;
}

export function isMissingTable(error: unknown): boolean {
  return MISSING_TABLE.includes(databaseCode(error) ?? "");
}

export function isAccessDenied(error: unknown): boolean {
  return ACCESS_DENIED.includes(databaseCode(error) ?? "");
}

/** Names the class of the root cause, and the database's code. It omits the text, which may quote data. */
export function errorKind(error: unknown): string {
  const root = causes(error).findLast((each) => "stack" in each);
  const name = root?.constructor?.name || typeof error;
  const code = databaseCode(error);
  return code ? `${name}, database error ${code}` : name;
}

/** Returns the error and its causes, the root cause last. */
export function causes(error: unknown): DriverError[] {
  const chain: DriverError[] = [];
  while (typeof error === "object" && error !== null && chain.length < CAUSES_MAX) {
    const each: DriverError = error;
    chain.push(each);
    error = each.meta?.driverAdapterError ?? each.cause;
  }
  return chain;
}
