-- Purpose: the first discrepancies from each check's last complete run, and when each was first seen.
CREATE TABLE "consign_discrepancy" (
    "check_name" VARCHAR(200) COLLATE "C" NOT NULL,
    "line" BIGINT NOT NULL,
    "kind" VARCHAR(16) COLLATE "C" NOT NULL,
    "business_key" VARCHAR(1024) COLLATE "C" NOT NULL,
    "event_id" VARCHAR(255) COLLATE "C" NULL,
    "place" VARCHAR(16) COLLATE "C" NULL,
    "detail" VARCHAR(1024) COLLATE "C" NOT NULL,
    "first_seen_at" TIMESTAMPTZ NOT NULL,
    PRIMARY KEY ("check_name", "line")
);
