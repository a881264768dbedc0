-- Purpose: PostgreSQL's spellings of the macros for append-only tables.

-- The stored size needs no conversion to text. It says nothing about a compressed value, so such a value is measured.

-- @define is_light(payload)
(pg_column_size({payload}) <= 4096 AND pg_column_compression({payload}) IS NULL)

-- @define row_key
LEFT(@exact_text(intake."event_id"), 255)

-- xmin would be cheaper, but transaction ids can come again after a failover, just like the keys.

-- @define content_checksum
hash_record_extended(ROW(@exact_text(intake."event_id"),
-- * column: @exact_text(intake."column"),
-- ? created_at: intake."created_at",
    @exact_text(intake."payload")), 0)
