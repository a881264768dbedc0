-- Purpose: adds a nullable comparison column to the marker table, with the type of the consumer's binding.
-- Locks: a metadata lock on the table. The column is added in place if the server supports that.
-- Why: text uses a binary NO PAD collation, so that `a` and `A` count as different content.
ALTER TABLE `consumed_operation` ALGORITHM = DEFAULT, ADD COLUMN `comparison_column`
    BIGINT NULL -- ? integer
-- ? decimal: DECIMAL(65, 18) NULL
-- ? string: VARCHAR(255) CHARACTER SET utf8mb4 COLLATE /*M! utf8mb4_nopad_bin */ /*!80000 utf8mb4_0900_bin */ NULL
-- ? boolean: TINYINT NULL
-- ? json: LONGTEXT NULL
-- ? timestamp: DATETIME(6) NULL
;
