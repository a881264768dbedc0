//! The SQL templates, embedded from `mysql/sql` and `sqlite/sql`.

/// One statement in every dialect.
#[derive(Clone, Copy, Debug)]
pub(crate) struct File {
    pub(crate) mysql: &'static str,
    pub(crate) sqlite: &'static str,
}

macro_rules! files {
    ($($name:ident = $file:literal;)*) => {
        $(pub(crate) const $name: File = File {
            mysql: include_str!(concat!("mysql/sql/", $file, ".sql")),
            sqlite: include_str!(concat!("sqlite/sql/", $file, ".sql")),
        };)*
    };
}

/// Declares statements that only MySQL needs, mostly to coordinate concurrent relays.
macro_rules! shared_files {
    ($($name:ident = $file:literal;)*) => {
        $(pub(crate) const $name: File =
            File { mysql: include_str!(concat!("mysql/sql/", $file, ".sql")), sqlite: "" };)*
    };
}

files! {
    CLAIM_SELECT = "claim_select";
    CLAIM_MARK = "claim_mark";
    CLAIM_FETCH = "claim_fetch";
    ORDERED_PAGE = "ordered_page";
    ORDERED_CHAIN = "ordered_chain";
    ORDERED_SCAN = "ordered_scan";
    ORDERED_LOCK = "ordered_lock";
    ORDERED_DEFER_LOCK = "ordered_defer_lock";
    ORDERED_DEFER = "ordered_defer";
    BLOCKED_SELECT = "blocked_select";
    SETTLE_SENT = "settle_sent";
    SETTLE_DELETE = "settle_delete";
    SETTLE_RETRY = "settle_retry";
    SETTLE_RELEASE = "settle_release";
    SETTLE_DEAD = "settle_dead";
    SETTLE_INSPECT = "settle_inspect";
    SWEEP_SELECT = "sweep_select";
    SWEEP_RETURN = "sweep_return";
    SWEEP_DEAD = "sweep_dead";
    ATTEMPT_INSERT = "attempt_insert";
    ATTEMPT_COUNT = "attempt_count";
    ATTEMPTS_UNKNOWN = "attempts_unknown";
    ATTEMPT_SETTLE = "attempt_settle";
    ATTEMPT_SWEEP = "attempt_sweep";
    ATTEMPT_FIND = "attempt_find";
    ATTEMPT_ERRORS = "attempt_errors";
    ATTEMPT_PAGE = "attempt_page";
    ATTEMPT_PURGE = "attempt_purge";
    SENT_PAGE = "sent_page";
    SENT_PURGE = "sent_purge";
    APPEND = "append";
    DEAD_EVENT_SELECT = "dead_event_select";
    DEAD_EVENT_REQUEUE = "dead_event_requeue";
    EVENT_DISCARD = "event_discard";
    EVENT_REPLAY = "event_replay";
    EVENT_SEARCH = "event_search";
    EVENTS_STANDING = "events_standing";
    REPLAY_PAGE = "replay_page";
    OUTBOX_STATUS = "outbox_status";
    OUTBOX_PENDING = "outbox_pending";
    OUTBOX_EXPIRED = "outbox_expired";
    OUTBOX_WAITING = "outbox_waiting";
    OUTBOX_SAMPLE = "outbox_sample";
    UNTAKEN_ROWS = "untaken_rows";
    UNTAKEN_WORD = "untaken_word";
    REPEATED_IDS = "repeated_ids";
    WAITING_HEADERS = "waiting_headers";
    INTROSPECT_UPDATE_TRIGGERS = "introspect_update_triggers";
    MARKER_INSERT = "marker_insert";
    MARKER_SELECT = "marker_select";
    MARKER_FIND = "marker_find";
    MARKER_COUNT = "marker_count";
    MARKER_DELETE = "marker_delete";
    MARKER_PAGE = "marker_page";
    MARKER_PURGE = "marker_purge";
    PURGE_LIMIT = "purge_limit";
    CUTOFF_RECORD = "cutoff_record";
    CUTOFF_SELECT = "cutoff_select";
    PROGRESS_SELECT = "progress_select";
    PROGRESS_INSERT = "progress_insert";
    PROGRESS_UPDATE = "progress_update";
    EVENT_PAYLOAD = "event_payload";
    CONFLICT_RECORD = "conflict_record";
    CONFLICT_SELECT = "conflict_select";
    CONFLICT_FIND = "conflict_find";
    CONFLICT_RESOLVE = "conflict_resolve";
    CONFLICT_COUNT = "conflict_count";
    DEAD_DELIVERY_RECORD = "dead_delivery_record";
    DEAD_DELIVERY_SAMPLE = "dead_delivery_sample";
    DEAD_DELIVERY_SELECT = "dead_delivery_select";
    DEAD_DELIVERY_FIND = "dead_delivery_find";
    DEAD_DELIVERY_RESOLVE = "dead_delivery_resolve";
    DEAD_DELIVERY_COUNT = "dead_delivery_count";
    INBOX_OPEN = "inbox_open";
    PARK = "park";
    PARKED_FIND = "parked_find";
    PARKED_LOOK = "parked_look";
    PARKED_SELECT = "parked_select";
    PARKED_LOCK = "parked_lock";
    PARKED_LEASE = "parked_lease";
    PARKED_FETCH = "parked_fetch";
    PARKED_ADOPT = "parked_adopt";
    PARKED_COUNT = "parked_count";
    PARKED_GIVE_BACK = "parked_give_back";
    PARKED_HELD = "parked_held";
    PARKED_CONSUMERS = "parked_consumers";
    PARKED_SAMPLE = "parked_sample";
    PARKED_RELEASE = "parked_release";
    UNPARK = "unpark";
    TRANSACTION_CONFIRM = "transaction_confirm";
    TRANSACTION_ENDED = "transaction_ended";
    TRANSACTION_FENCE = "transaction_fence";
    TRANSACTION_FORGET = "transaction_forget";
    TRANSACTION_LOOK = "transaction_look";
    TRANSACTION_MARK = "transaction_mark";
    TRANSACTION_NOW = "transaction_now";
    TRANSACTION_PUT_OFF = "transaction_put_off";
    TRANSACTION_STANDING = "transaction_standing";
    TRANSACTION_UNCONFIRMED = "transaction_unconfirmed";
    TRANSACTION_UNFOUND = "transaction_unfound";
    SYSTEMIC_FAILED = "systemic_failed";
    SYSTEMIC_PURGE = "systemic_purge";
    SYSTEMIC_PROBE = "systemic_probe";
    SYSTEMIC_SELECT = "systemic_select";
    SYSTEMIC_SUCCEEDED = "systemic_succeeded";
    AUDIT_INSERT = "audit_insert";
    AUDIT_SELECT = "audit_select";
    DISCREPANCY_FORGET = "discrepancy_forget";
    DISCREPANCY_INSERT = "discrepancy_insert";
    DISCREPANCY_SELECT = "discrepancy_select";
    EVENT_LIST = "event_list";
    PROCESS_FORGET = "process_forget";
    PROCESS_INSERT = "process_insert";
    PROCESS_RENEW = "process_renew";
    PROCESS_SELECT = "process_select";
    RECONCILE_FORGET = "reconcile_forget";
    RECONCILE_INSERT = "reconcile_insert";
    RECONCILE_SELECT = "reconcile_select";
    ROW_WALK = "row_walk";
    IN_DOUBT_RETRY = "in_doubt_retry";
    IN_DOUBT_INSERT = "in_doubt_insert";
    IN_DOUBT_LATE_RESPONSE = "in_doubt_late_response";
    IN_DOUBT_ATTEMPT_ENDED = "in_doubt_attempt_ended";
    IN_DOUBT_NEW_KEY = "in_doubt_new_key";
    IN_DOUBT_SELECT = "in_doubt_select";
    EFFECT_ADOPT = "effect_adopt";
    EFFECT_COUNT = "effect_count";
    EFFECT_DELETE = "effect_delete";
    EFFECT_DOUBLE = "effect_double";
    EVENT_RESOLVE = "event_resolve";
    REQUEST_ANSWER = "request_answer";
    REQUEST_COUNT = "request_count";
    REQUEST_FORGET = "request_forget";
    REQUEST_INSERT = "request_insert";
    REQUEST_SELECT = "request_select";
    RESULT_INSERT = "result_insert";
    RESULT_PAGE = "result_page";
    RESULT_RESOLVE = "result_resolve";
    RESULT_SELECT = "result_select";
    CREATE_CONSIGN_EFFECT_DOUBT = "create_consign_effect_doubt";
    CREATE_CONSIGN_EFFECT_RESULT = "create_consign_effect_result";
    EXTEND_CONSIGN_EFFECT = "extend_consign_effect";
    CREATE_CONSIGN_IDEMPOTENCY = "create_consign_idempotency";
    CREATE_OUTBOX_EVENT = "create_outbox_event";
    EXTEND_OUTBOX_EVENT = "extend_outbox_event";
    CREATE_CONSUMED_OPERATION = "create_consumed_operation";
    ADD_COMPARISON_COLUMN = "add_comparison_column";
    EXTEND_CONSUMED_OPERATION = "extend_consumed_operation";
    CREATE_CONSIGN_ATTEMPT = "create_consign_attempt";
    EXTEND_CONSIGN_ATTEMPT = "extend_consign_attempt";
    CREATE_CONSIGN_CONFLICT = "create_consign_conflict";
    CREATE_CONSIGN_DEAD_DELIVERY = "create_consign_dead_delivery";
    EXTEND_CONSIGN_CONFLICT = "extend_consign_conflict";
    EXTEND_CONSIGN_DEAD_DELIVERY = "extend_consign_dead_delivery";
    CREATE_CONSIGN_PROGRESS = "create_consign_progress";
    CREATE_CONSIGN_PARKED_DELIVERY = "create_consign_parked_delivery";
    CREATE_CONSIGN_TRANSACTION = "create_consign_transaction";
    CREATE_CONSIGN_AUDIT = "create_consign_audit";
    CREATE_CONSIGN_TROUBLE = "create_consign_trouble";
    CREATE_CONSIGN_PROCESS = "create_consign_process";
    CREATE_CONSIGN_RECONCILE = "create_consign_reconcile";
    CREATE_CONSIGN_DISCREPANCY = "create_consign_discrepancy";
}

shared_files! {
    ATTEMPT_MOVE = "attempt_move";
    ORDERED_CHAINS = "ordered_chains";
    INTROSPECT_AUTOMATIC = "introspect_automatic";
    INTROSPECT_SERVER = "introspect_server";
    INTROSPECT_TABLE = "introspect_table";
    OWNER_COPY = "owner_copy";
    OWNER_CHANGE = "owner_change";
    OWNER_RIVALS = "owner_rivals";
    OWNER_SELECT = "owner_select";
    PARTITION_HELD = "partition_held";
    PARTITION_LOCK = "partition_lock";
    PARTITION_INSERT = "partition_insert";
    PARTITION_RENEW = "partition_renew";
    PARTITION_TAKE = "partition_take";
    PARTITION_GIVE = "partition_give";
    PARTITION_STATUS = "partition_status";
    RELAY_SEEN = "relay_seen";
    RELAY_LIVE = "relay_live";
    RELAY_LEAVE = "relay_leave";
    CREATE_CONSIGN_PARTITION = "create_consign_partition";
    CREATE_CONSIGN_RELAY = "create_consign_relay";
}
