// A stand-in for consign that records the database's URL and the config, and connects nowhere. The real binary
// derives that config.
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { Inbox, type Store, type WorkerOptions } from "consign-outbox";

export function writeProgram(file: string, script: string): void {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
}

/** `install` gets the only folder on the PATH, and the stand-in's script. */
export async function givenToConsign<Tx>(
  store: Store<Tx>,
  options: WorkerOptions = {},
  install = (folder: string, script: string) => writeProgram(join(folder, "consign"), script),
): Promise<{ url: string; config: string }> {
  const folder = mkdtempSync(join(tmpdir(), "consign-stub-"));
  const record = join(folder, "record");
  const derive = `if [ "$1" = worker-config ]; then exec '${process.env.CONSIGN_TEST_BINARY}' "$1"; fi`;
  install(
    folder,
    `${derive}\n{ printf '%s\\0' "$DATABASE_URL"; /bin/cat "$CONSIGN_CONFIG"; } > '${record}'`,
  );

  const { PATH } = process.env;
  process.env.PATH = folder;
  try {
    // The stand-in stores nothing. With a hook, the worker does not compare its database with that of consign.
    await new Inbox("node", store, { around: (_, attempt) => attempt() }).runWorker({ untilIdle: true, ...options });
    const [url, config] = readFileSync(record, "utf8").split("\0");
    return { url, config };
  } finally {
    process.env.PATH = PATH;
    rmSync(folder, { recursive: true });
  }
}

export async function urlGivenToConsign<Tx>(store: Store<Tx>, options?: WorkerOptions): Promise<string> {
  return (await givenToConsign(store, options)).url;
}
