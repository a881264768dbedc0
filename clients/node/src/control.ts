// Finds the statements in SQL text that start or end a transaction, or that write.
import type { Dialect } from "./driver.js";

/** `other` cannot become a savepoint: it has options, or shares its text with further statements. */
export type Control = "begin" | "commit" | "rollback" | "other";

const KEYWORD = /\b(begin|start|commit|rollback|end|abort|prepare|xa)\b/i;
const COMMENTS_AND_QUOTES = {
  postgres:
    /--.*|\/\*[^]*?\*\/|\bE'[^'\\]*(?:(?:\\[^]|'')[^'\\]*)*'|'[^']*'|"[^"]*"|\B\$(\w*)\$[^]*?\$\1\$/gi,
  mysql: /(?:--\s|#).*|\/\*[^]*?\*\/|'[^'\\]*(?:\\[^][^'\\]*)*'|"[^"\\]*(?:\\[^][^"\\]*)*"|`[^`]*`/g,
};
const CONTROL = {
  postgres: /^(begin|start\s+transaction|commit|end|rollback|abort|prepare\s+transaction)\b/,
  mysql: /^(begin(?!\s+not\s+atomic)|start\s+transaction|commit|rollback|xa)\b/,
};
const TO_SAVEPOINT = /^rollback(\s+(work|transaction))?\s+to\b/;
const PLAIN = /^(begin|start|commit|end|rollback|abort)(\s+(work|transaction))?$/;

export function findControl(sql: string, dialect: Dialect): Control | undefined {
  if (!KEYWORD.test(sql)) return undefined;
  const statements = sql
    .replace(COMMENTS_AND_QUOTES[dialect], " ")
    .split(";")
    .map((each) => each.trim().toLowerCase())
    .filter(Boolean);
  const control = statements.find((each) => CONTROL[dialect].test(each) && !TO_SAVEPOINT.test(each));
  if (control === undefined) return undefined;
  const word = statements.length === 1 ? PLAIN.exec(control)?.[1] : undefined;
  if (word === undefined) return "other";
  if (word === "begin" || word === "start") return "begin";
  return word === "commit" || word === "end" ? "commit" : "rollback";
}

export function isWrite(sql: string): boolean {
  return /^\s*(insert|update|delete|merge|replace|truncate)\b/i.test(sql);
}
