-- The consumers' business tables. They have no unique key on the order, so that the audit can detect a
-- duplicate effect.
CREATE TABLE points_account (user_id INTEGER PRIMARY KEY, points INTEGER NOT NULL);
CREATE TABLE points_entry (order_id INTEGER NOT NULL, user_id INTEGER NOT NULL, amount INTEGER NOT NULL);
CREATE INDEX points_entry_order ON points_entry (order_id);
CREATE TABLE sms_message (order_id INTEGER NOT NULL, user_id INTEGER NOT NULL);
CREATE INDEX sms_message_order ON sms_message (order_id);
