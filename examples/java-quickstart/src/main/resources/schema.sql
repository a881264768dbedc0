-- The tables of the service. Spring Boot runs this file at each start.
CREATE TABLE IF NOT EXISTS sale (id BIGINT PRIMARY KEY, amount BIGINT NOT NULL);
CREATE TABLE IF NOT EXISTS invoice (id BIGINT NOT NULL, amount BIGINT NOT NULL);
