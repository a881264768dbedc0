-- Purpose: the requests that an API has run, each written in its own business transaction, with its answer.
-- Why: callers and tokens are bytes, so that no collation takes two for one. Dates are in UTC, whatever zone a session has.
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
