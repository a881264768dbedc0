// The stores are in consign-outbox/pg, /mysql2, /prisma, /drizzle, /kysely, /knex and /typeorm, and the test
// helpers in consign-outbox/testing.
//
// The package is built only as CommonJS, which ES modules can import too. With a second build, a process
// could load two copies of each error class and of the current transaction.
export type { Dialect, Driver, Guard, Isolation } from "./driver.js";
export type { OutboxEvent } from "./event.js";
export type { RetryOptions } from "./failures.js";
export { expressHandler, fetchHandler, rawHandler, type Reply } from "./http.js";
export type { KeyOptions } from "./identity.js";
export { Inbox, type InboxOptions, type OnceOptions } from "./inbox.js";
export { rawJson, type RawJson } from "./json.js";
export type { LimitOptions } from "./limit.js";
export type { BrokerMessage, DeliveredMessage, Message } from "./message.js";
export type { Handler, HandlerOptions, TaskOptions } from "./registry.js";
export { ConflictError, PartlyAppliedError, RejectError, type Result, RetryLaterError } from "./result.js";
export { UnfinishedRunError } from "./runner.js";
export { type JoinOptions, Store, type StoreOptions, type TransactionOptions } from "./store.js";
export { type Job, type Task, TaskStoppedError } from "./task.js";
export type { Logger } from "./warnings.js";
export { WorkerError } from "./worker/error.js";
export type { WorkerOptions } from "./worker/options.js";
