-- Your own tables. consign creates outbox_event and consumed_operation.
CREATE TABLE IF NOT EXISTS sale (id INT PRIMARY KEY, amount INT NOT NULL);
CREATE TABLE IF NOT EXISTS invoice (sale_id INT NOT NULL, amount INT NOT NULL);
