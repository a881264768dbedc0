-- Purpose: the fragments that statements on the HTTP call tables share.

-- The columns that `InDoubtRecord::read` and `ResultRecord::read` need.

-- @define call_columns
"event_id", "outbox", "destination", "effect_key", "second_reference", "digest",
    "outcome", "learnt_by", "status", "reference", "request_id", "body", "body_cut", "follow_up"
-- @define in_doubt_columns
@call_columns, "token",
    @left(@utc_printed("doubtful_since"), 19) AS dated,
    @micros_between("doubtful_since", @utc_now) AS since_micros,
    @micros_between("quiet_since", @utc_now) AS quiet_micros
-- @define result_columns
@call_columns, "doubled",
    @printed("answered_at") AS dated,
    @utc_epoch_micros("first_left_at") AS started_micros,
    @micros_between("first_left_at", @utc_now) AS since_micros

-- See in_doubt_discarded.sql.

-- @define is_not_discarded
COALESCE("token", '') <> 'discarded'
