-- Purpose: adds the optional columns a marker table lacks, in one step, all nullable and invisible.
-- Locks: the table's metadata; columns are added in place where the server can.
ALTER TABLE `consumed_operation` ALGORITHM = DEFAULT
-- ? !fingerprint: , ADD COLUMN `fingerprint` CHAR(64) NULL /*M! INVISIBLE */ /*!80023 INVISIBLE */
-- ? !applied_at: , ADD COLUMN `applied_at` DATETIME(6) NULL /*M! INVISIBLE */ /*!80023 INVISIBLE */
-- ? !aggregate_version: , ADD COLUMN `aggregate_version` BIGINT NULL /*M! INVISIBLE */ /*!80023 INVISIBLE */
-- ? !comparison_version: , ADD COLUMN `comparison_version` INT NULL /*M! INVISIBLE */ /*!80023 INVISIBLE */
;
