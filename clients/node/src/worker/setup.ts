// What a consign process needs to work for an inbox: its binary, a config, a key, and a port to push to.
import { type ChildProcess, spawn, type SpawnOptions } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { endpoint } from "../http.js";
import type { Inbox } from "../inbox.js";
import { findBinary } from "./binary.js";
import { type Config, deriveConfig, KEY_FILE, URL_VARIABLE } from "./config.js";
import { deriveUrl, withDatabase } from "./database-url.js";
import { WorkerError } from "./error.js";
import { RunningHandlers } from "./handlers.js";
import type { WorkerOptions } from "./options.js";
import { PushServer } from "./server.js";
import { readSession } from "./session.js";

const SECRET_BYTES = 32;
const OWNER_ONLY = { mode: 0o600 };

export interface Child {
  process: ChildProcess;
  /** The exit code, or the signal that ended the process. */
  ended: Promise<number | NodeJS.Signals>;
}

export class Setup {
  /** Only the owner can enter a folder of `mkdtemp`. */
  readonly #folder = mkdtempSync(resolve(tmpdir(), "consign-worker-"));
  readonly #configFile = join(this.#folder, "consign.toml");

  private constructor(
    private readonly binary: string,
    private readonly variables: NodeJS.ProcessEnv,
    readonly server: PushServer,
    readonly config: Config,
    readonly handlers: RunningHandlers,
  ) {
    process.on("exit", this.removeFiles);
  }

  static async create<Tx>(inbox: Inbox<Tx>, options: WorkerOptions, command: string): Promise<Setup> {
    const url = options.databaseUrl || deriveUrl(inbox.store.driver.describePool?.());
    const binary = findBinary(options.binary);
    const session = await readSession(inbox.store, options);
    const variables = {
      [URL_VARIABLE]: withDatabase(url, session.database),
      CONSIGN_COMMAND: command,
      // Makes `migrate` refuse an outbox that the worker would refuse.
      CONSIGN_OWN_OUTBOX_ONLY: options.takeOver ? "" : "1",
    };

    const server = await PushServer.listen();
    const config = await deriveConfig(binary, inbox, options, { ...session, endpoint: server.url }).catch(
      async (error: unknown) => {
        await server.close();
        throw error;
      },
    );

    const secret = `whsec_${randomBytes(SECRET_BYTES).toString("base64")}`;
    const handlers = new RunningHandlers(config);
    server.serve(endpoint(inbox, secret, (type, handle) => handlers.admit(type, handle)));

    let setup: Setup | undefined;
    try {
      setup = new Setup(binary, variables, server, config, handlers);
      writeFileSync(join(setup.#folder, KEY_FILE), `${secret}\n`, OWNER_ONLY);
      writeFileSync(setup.#configFile, config.text, OWNER_ONLY);
      return setup;
    } catch (error) {
      setup?.removeFiles();
      await server.close();
      throw new WorkerError(
        `cannot write consign's config (${String(error)}): set TMPDIR to a writable folder`,
      );
    }
  }

  start(args: readonly string[], options: SpawnOptions): Child {
    const env = { ...process.env, ...this.variables, CONSIGN_CONFIG: this.#configFile };
    const child = spawn(this.binary, args, { ...options, env });
    const ended = new Promise<number | NodeJS.Signals>((resolve, reject) => {
      child.on("error", (error) =>
        reject(new WorkerError(`cannot run the consign binary ${this.binary}: ${error.message}`)),
      );
      child.on("exit", (code, signal) => resolve(signal ?? code ?? 0));
    });
    return { process: child, ended };
  }

  readonly removeFiles = (): void => {
    process.off("exit", this.removeFiles);
    rmSync(this.#folder, { recursive: true, force: true });
  };
}
