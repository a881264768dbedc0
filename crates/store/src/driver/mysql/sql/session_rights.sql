-- Purpose: returns the account's privileges, including those of its active roles.
-- Locks: none.
SHOW GRANTS;
