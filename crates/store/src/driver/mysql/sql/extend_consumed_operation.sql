-- Purpose: adds the missing optional columns to a marker table in one statement, all nullable and invisible.
-- Locks: a metadata lock on the table. Columns are added in place if the server supports that.
ALTER TABLE `consumed_operation` ALGORITHM = DEFAULT
-- ? !fingerprint: , ADD COLUMN `fingerprint` CHAR(64) NULL /*M! INVISIBLE */ /*!80023 INVISIBLE */
-- ? !applied_at: , ADD COLUMN `applied_at` DATETIME(6) NULL /*M! INVISIBLE */ /*!80023 INVISIBLE */
-- ? !aggregate_version: , ADD COLUMN `aggregate_version` BIGINT NULL /*M! INVISIBLE */ /*!80023 INVISIBLE */
-- ? !comparison_version: , ADD COLUMN `comparison_version` INT NULL /*M! INVISIBLE */ /*!80023 INVISIBLE */
;
