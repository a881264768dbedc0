-- Your own tables. consign creates outbox_event and consumed_operation.
CREATE TABLE IF NOT EXISTS sale (id VARCHAR(36) PRIMARY KEY, amount INT NOT NULL);
CREATE TABLE IF NOT EXISTS invoice (sale_id VARCHAR(36) NOT NULL, amount INT NOT NULL);
