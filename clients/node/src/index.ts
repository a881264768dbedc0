// The stores are in consign-outbox/pg, /mysql2 and /prisma, and the test helpers in consign-outbox/testing.
export { expressHandler, fetchHandler } from "./http.js";
export type { KeyOptions } from "./identity.js";
export { type Handler, type HandlerOptions, Inbox, type InboxOptions, type Message } from "./inbox.js";
export { RejectError, type Result } from "./result.js";
export { type Driver, type OutboxEvent, Store, type StoreOptions } from "./store.js";
