-- Purpose: SQLite's spellings of the outbox macros.
-- Why: a column can hold a value of any type, and an id of another type than the column's matches no bound id.

-- @define usable_id(id)
-- ? !id_number !id_bytes: typeof({id}) = 'text'
-- ? id_number: typeof({id}) = 'integer'
-- ? id_bytes: typeof({id}) = 'blob' AND length({id}) = 16
