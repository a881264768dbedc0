-- Purpose: the markers of RocketMQ transactional messages. Each row records whether a local transaction committed.
-- Why: the primary key allows either COMMITTED or ROLLED_BACK per transaction, never both. The message is kept until it is
--   found in its topic. The indexes are partial, because IS NULL on a leading column does not provide an order.
CREATE TABLE "consign_transaction" (
    "transaction_key" VARCHAR(255) COLLATE "C" NOT NULL,
    "state" VARCHAR(16) COLLATE "C" NOT NULL,
    "topic" VARCHAR(255) COLLATE "C" NOT NULL,
    "event_id" VARCHAR(255) COLLATE "C" NULL,
    "event_type" VARCHAR(255) COLLATE "C" NULL,
    "business_key" VARCHAR(255) COLLATE "C" NULL,
    "payload_digest" VARCHAR(64) COLLATE "C" NULL,
    "attempts" INT NOT NULL,
    "created_at" TIMESTAMPTZ NOT NULL,
    "due_at" TIMESTAMPTZ NOT NULL,
    "evidence" VARCHAR(16) COLLATE "C" NULL,
    "confirmed_at" TIMESTAMPTZ NULL,
    "headers" TEXT NULL,
    "payload" BYTEA NULL,
    PRIMARY KEY ("transaction_key")
);
CREATE INDEX ON "consign_transaction" ("state", "due_at") WHERE "confirmed_at" IS NULL;
CREATE INDEX ON "consign_transaction" ("confirmed_at") WHERE "confirmed_at" IS NOT NULL;
