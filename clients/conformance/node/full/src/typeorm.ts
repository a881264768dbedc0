import { typeormStore } from "consign-outbox/typeorm";
import { DataSource, type EntityManager, EntitySchema } from "typeorm";
import { dialect, type Library, url } from "../../dist/library.js";

const Account = new EntitySchema<{ id: number; points: number }>({
  name: "account",
  columns: { id: { type: "int", primary: true }, points: { type: "int" } },
});

export async function onTypeorm(): Promise<Library<EntityManager>> {
  const options = { url, entities: [Account], connectTimeout: 60_000 };
  const dataSource = await new DataSource({ type: dialect, ...options }).initialize();
  return {
    store: (options) => typeormStore(dataSource, options),
    autocommit: dataSource.manager,
    execute: (tx, sql) => tx.query(sql),
    createAccount: (tx, id) => tx.getRepository(Account).insert({ id, points: 0 }),
    transaction: (work) => dataSource.transaction(work),
    nest: (tx, work) => tx.transaction(work),
    commit: async (tx) => tx.queryRunner?.commitTransaction(),
  };
}
