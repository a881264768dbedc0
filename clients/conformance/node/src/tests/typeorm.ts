// TypeORM shows the store the statements of all its connections.
import assert from "node:assert/strict";
import { type Fixture, newId, test } from "./fixture.js";

export function testTypeorm<Tx>(fixture: Fixture<Tx>): void {
  const { library } = fixture;

  test("a handler's write on another connection is refused, even if it hides the error", async () => {
    const effect = newId();
    const services = [
      () => fixture.write(library.autocommit, effect),
      () => library.transaction((other) => fixture.write(other, effect)),
    ];

    for (const service of services) {
      const result = await fixture.delivery(() => service().catch(() => {}))();
      assert.ok(result.action === "retry");
      assert.match(String(result.error), /would commit on another connection/);
    }

    assert.deepEqual(await fixture.counts(effect), [0]);
    fixture.takeWarnings("did not use");
  });
}
