-- Purpose: MySQL's and MariaDB's spellings of the macros for append-only tables.

-- A cast would turn bytes that are not UTF-8 into NULL, where the relay has to report them.

-- @define intake_text(value)
LEFT({value}, 65536)

-- The addition removes the zeros of ZEROFILL.

-- @define row_key
-- ? id_bytes: LOWER(HEX(intake."event_id"))
-- ? id_number: @text(intake."event_id" + 0)
-- ? !id_bytes !id_number: LEFT(@text(intake."event_id"), 255)

-- Bytes are compared faster than characters.

-- @define id_characters
CAST(intake."event_id" AS BINARY)

-- @define content_checksum
CRC32(CONCAT_WS(' ', CRC32(intake."event_id"),
-- * column: COALESCE(CRC32(intake."column"), -1),
-- ? created_at: intake."created_at",
    COALESCE(CRC32(intake."payload"), -1)))

-- @define micros_begin
INTERVAL
-- @define micros_end
MICROSECOND
