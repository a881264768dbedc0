-- Purpose: the numbers behind the dashboard's charts, added up over all processes. See history_add.sql.
CREATE TABLE IF NOT EXISTS `consign_history` (
    `step_micros` BIGINT NOT NULL,
    `slot` BIGINT NOT NULL,
    `began_micros` BIGINT NOT NULL,
    `published` BIGINT NOT NULL,
    `publish_failed` BIGINT NOT NULL,
    `publish_millis` BIGINT NOT NULL,
    `publish_timed` BIGINT NOT NULL,
    `applied` BIGINT NOT NULL,
    `apply_failed` BIGINT NOT NULL,
    `apply_millis` BIGINT NOT NULL,
    `apply_timed` BIGINT NOT NULL,
    `dead` BIGINT NOT NULL,
    `waiting` BIGINT NULL,
    `queued` BIGINT NULL,
    PRIMARY KEY (`step_micros`, `slot`)
) ENGINE = InnoDB;
