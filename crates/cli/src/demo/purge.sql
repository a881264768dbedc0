-- Deletes old orders from all three databases, so that the demo can run for days. ?1 orders are kept, and so
-- are those of the latest dead letters and conflicts, and order 1, which the demo suggests for `consign trace`.
--
-- An order is deleted only if it passes the audit's checks, so the final audit still finds every error. A real
-- deployment uses `retention_days` and `consign purge` instead.
CREATE TEMP TABLE old AS
SELECT id, user_id FROM purchase_order AS purchase
WHERE id BETWEEN 2 AND (SELECT MAX(id) FROM purchase_order) - ?1
  AND id NOT IN (SELECT order_id FROM dead_order ORDER BY id DESC LIMIT 8)
  AND id NOT IN (SELECT order_id FROM conflicting_order ORDER BY id DESC LIMIT 4)
  -- No message about the order is still on its way.
  AND id NOT IN (SELECT CAST(aggregate_id AS INTEGER) FROM outbox_event WHERE status <> 'SENT')
  AND id NOT IN (SELECT CAST(body AS TEXT) ->> 'orderId' FROM consign_queue_message WHERE queue <> 'tap')
  AND id NOT IN (SELECT CAST(payload AS TEXT) ->> 'orderId' FROM consign_parked_delivery WHERE reason <> 'DEAD')
  -- Every event was published.
  AND id NOT IN (SELECT CAST(aggregate_id AS INTEGER) FROM outbox_event
                 WHERE event_id NOT IN (SELECT message_id FROM consign_queue_message WHERE queue = 'tap'))
  -- Each consumer applied the order once with the right amount, or has a dead letter for it.
  AND (SELECT COUNT(*) FROM sms_message WHERE order_id = purchase.id)
      = 1 + (SELECT COUNT(*) FROM reprocessed WHERE consumer_name = 'sms' AND order_id = purchase.id)
  AND COALESCE((SELECT SUM(amount) FROM points_entry WHERE order_id = purchase.id),
               (SELECT purchase.amount FROM dead_order WHERE order_id = purchase.id))
      = amount + (SELECT TOTAL(amount) FROM reprocessed
                  WHERE consumer_name = 'points-award' AND order_id = purchase.id);

UPDATE points_account SET points = points - spent.amount
FROM (SELECT user_id, SUM(amount) AS amount FROM points_entry
      WHERE order_id IN (SELECT id FROM old) GROUP BY user_id) AS spent
WHERE points_account.user_id = spent.user_id;
-- A new user has only one order.
DELETE FROM points_account WHERE user_id IN (SELECT user_id FROM old) AND user_id > 1000 AND points = 0;

DELETE FROM points_entry WHERE order_id IN (SELECT id FROM old);
DELETE FROM sms_message WHERE order_id IN (SELECT id FROM old);
DELETE FROM consumed_operation WHERE business_key IN (SELECT 'order:' || id || ':paid' FROM old);
DELETE FROM consign_dead_delivery WHERE CAST(payload AS TEXT) ->> 'orderId' IN (SELECT id FROM old);
DELETE FROM consign_parked_delivery WHERE CAST(payload AS TEXT) ->> 'orderId' IN (SELECT id FROM old);
DELETE FROM consign_conflict WHERE CAST(payload AS TEXT) ->> 'orderId' IN (SELECT id FROM old);
DELETE FROM consign_queue_message WHERE CAST(body AS TEXT) ->> 'orderId' IN (SELECT id FROM old);
DELETE FROM outbox_event WHERE CAST(aggregate_id AS INTEGER) IN (SELECT id FROM old);
DELETE FROM consign_attempt WHERE event_id NOT IN (SELECT event_id FROM outbox_event);
DELETE FROM purchase_order WHERE id IN (SELECT id FROM old);
DROP TABLE old;
