-- The tables of the points service. Spring Boot runs this file at each start.
CREATE TABLE IF NOT EXISTS account (user_id BIGINT PRIMARY KEY, points BIGINT NOT NULL, orders INT NOT NULL);
CREATE TABLE IF NOT EXISTS sent_text (order_id BIGINT NOT NULL, reference VARCHAR(64) NOT NULL);
