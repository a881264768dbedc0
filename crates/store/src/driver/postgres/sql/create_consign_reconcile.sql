-- Purpose: the result of each run of each `consign reconcile` check.
CREATE TABLE "consign_reconcile" (
    "check_name" VARCHAR(200) COLLATE "C" NOT NULL,
    "run" BIGINT NOT NULL,
    "finished_at" TIMESTAMPTZ NOT NULL,
    "left_keys" BIGINT NOT NULL,
    "right_keys" BIGINT NOT NULL,
    "missing" BIGINT NOT NULL,
    "extra" BIGINT NOT NULL,
    "different" BIGINT NOT NULL,
    "unjudged" BIGINT NOT NULL,
    "failure" VARCHAR(1024) COLLATE "C" NULL,
    PRIMARY KEY ("check_name", "run")
);
