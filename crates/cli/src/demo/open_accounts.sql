-- Opens the accounts of new users, too late on purpose: an order of a user without an account fails.
-- Most accounts are opened after the first failure, so that a retry succeeds. A few are opened only after the
-- order has become a dead letter, which the user can then requeue. If ?1 is true, all accounts are opened.
INSERT OR IGNORE INTO points_account (user_id, points)
SELECT user_id, 0 FROM purchase_order
WHERE ?1
   OR id IN (SELECT order_id FROM dead_order)
   OR id % 1000 NOT IN (1, 151)
      AND id IN (SELECT CAST(payload AS TEXT) ->> 'orderId' FROM consign_parked_delivery);
