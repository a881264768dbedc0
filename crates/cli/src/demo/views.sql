-- Views of the demo's own connection, on which all three databases are attached.

-- Orders that became a dead letter and were not requeued. They have no effect, but are not lost.
CREATE TEMP VIEW dead_order AS
SELECT id, consumer_name, CAST(payload AS TEXT) ->> 'orderId' AS order_id
FROM consign_dead_delivery WHERE resolution IS NOT 'requeued';

CREATE TEMP VIEW conflicting_order AS
SELECT id, consumer_name, resolution, CAST(payload AS TEXT) ->> 'orderId' AS order_id,
       CAST(payload AS TEXT) ->> 'userId' AS user_id, CAST(payload AS TEXT) ->> 'amount' AS amount
FROM consign_conflict;

-- Conflicts that the user chose to apply as a second operation. Their effects are not duplicates.
CREATE TEMP VIEW reprocessed AS SELECT * FROM conflicting_order WHERE resolution = 'reprocessed';
