-- Purpose: adds the columns that an attempt log of an older data format lacks.
-- Locks: a metadata lock on the table. Columns are added in place if the server supports that.
ALTER TABLE `consign_attempt` ALGORITHM = DEFAULT
-- ? !started_at: , ADD COLUMN `started_at` DATETIME(6) NULL
;
