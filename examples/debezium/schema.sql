-- The outbox table from Debezium's manual. consign reads it as it is.
CREATE TABLE IF NOT EXISTS outboxevent (
    id            uuid PRIMARY KEY,
    aggregatetype varchar(255) NOT NULL,
    aggregateid   varchar(255) NOT NULL,
    type          varchar(255) NOT NULL,
    payload       jsonb
);
