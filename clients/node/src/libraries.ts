// Recognizes database libraries, so that an object of the wrong one is refused by name.

const STORES = {
  pg: "pgStore",
  mysql2: "mysqlStore",
  Prisma: "prismaStore",
  Drizzle: "drizzleStore",
  Kysely: "kyselyStore",
  Knex: "knexStore",
  TypeORM: "typeormStore",
};

/** Members that a library's root object or its transaction has. The first match counts. */
const SIGNS: [library: string, ...members: string[]][] = [
  ["Prisma", "$executeRawUnsafe"],
  ["Drizzle", "$with", "session"],
  ["Kysely", "selectFrom"],
  ["Knex", "queryBuilder", "raw"],
  ["TypeORM", "getRepository"],
  ["a query runner of TypeORM (pass its manager)", "startTransaction", "manager"],
  ["Sequelize", "getQueryInterface"],
  ["Sequelize", "sequelize"],
  ["postgres.js", "unsafe"],
  ["the callback API of mysql2 (pass its promise())", "promise", "execute"],
  ["mysql2", "escapeId", "execute"],
  ["pg", "escapeIdentifier"],
  ["pg", "totalCount"],
];

/** Throws unless `value` belongs to the library, or is an unknown wrapper that has the member. */
export function requireLibrary(library: keyof typeof STORES, value: unknown, member: string): void {
  const object = Object(value) as Record<string, unknown>;
  const found = SIGNS.find(([, ...members]) => members.every((name) => object[name] !== undefined))?.[0];
  if ((found ?? library) === library && object[member] !== undefined) return;
  const kind = object === value ? (object.constructor?.name ?? "Object") : String(value);
  const actual = found && found !== library ? `it belongs to ${found}` : `it is no such object (${kind})`;
  const advice = Object.entries(STORES).find(([name]) => name === found && name !== library)?.[1];
  throw new TypeError(
    `${STORES[library]} cannot use this argument: it must come from ${library}, but ${actual}; ` +
      (advice ? `use ${advice}` : "for a library without a store, pass a Driver to new Store"),
  );
}

export function unsupportedDatabase(name: unknown): TypeError {
  return new TypeError(`the database "${String(name)}" is not supported: use "postgres" or "mysql"`);
}
