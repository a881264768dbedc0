-- Purpose: the idempotency keys and stored responses of an API. Each row is written in its request's transaction.
-- Why: callers and tokens are binary, so that no collation treats two as equal. Timestamps are always UTC.
CREATE TABLE IF NOT EXISTS `consign_idempotency` (
    `caller` VARBINARY(64) NOT NULL,
    `token` VARBINARY(255) NOT NULL,
    `fingerprint` BINARY(32) NOT NULL,
    `fingerprint_version` SMALLINT NOT NULL DEFAULT 1,
    `status` SMALLINT NULL,
    `headers` VARBINARY(2048) NULL,
    `body` MEDIUMBLOB NULL,
    `spent` BOOLEAN NOT NULL DEFAULT FALSE,
    `created_at` DATETIME(6) NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
    PRIMARY KEY (`caller`, `token`),
    KEY `idx_age` (`spent`, `created_at`)
) ENGINE = InnoDB;
