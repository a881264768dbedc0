-- The table of the order service. Spring Boot runs this file at each start.
CREATE TABLE IF NOT EXISTS paid_order (id BIGINT PRIMARY KEY, user_id BIGINT NOT NULL, amount BIGINT NOT NULL);
