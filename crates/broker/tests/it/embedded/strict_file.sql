-- An application's file with an embedded queue in it, written by consign at commit 7f92bc3 and dumped. Of seven payments, "points"
-- has consumed three and holds three under a lease that was not settled; "audit" has no consumer.
BEGIN TRANSACTION;
CREATE TABLE consign_queue (
    name TEXT NOT NULL PRIMARY KEY,
    created_at INTEGER NOT NULL
) STRICT;
INSERT INTO "consign_queue" VALUES('points',1797901135037);
INSERT INTO "consign_queue" VALUES('audit',1797901135040);
CREATE TABLE consign_queue_binding (
    topic TEXT NOT NULL,
    queue TEXT NOT NULL REFERENCES consign_queue (name),
    PRIMARY KEY (topic, queue)
) STRICT;
INSERT INTO "consign_queue_binding" VALUES('OrderPaid','points');
INSERT INTO "consign_queue_binding" VALUES('*','audit');
CREATE TABLE consign_queue_message (
    id INTEGER PRIMARY KEY AUTOINCREMENT,
    queue TEXT NOT NULL REFERENCES consign_queue (name),
    message_id TEXT NOT NULL,
    type TEXT NOT NULL,
    headers TEXT NOT NULL,
    available_at INTEGER NOT NULL,
    delivery_count INTEGER NOT NULL DEFAULT 0,
    lease_token TEXT,
    locked_until INTEGER,
    body BLOB NOT NULL
) STRICT;
INSERT INTO "consign_queue_message" VALUES(2,'audit','paid-1','OrderPaid','[["consign-business-key","order:1:paid"],["consign-aggregate-type","order"],["consign-aggregate-id","1"],["consign-aggregate-version","1"],["cloudEvents:specversion","1.0"],["cloudEvents:id","paid-1"],["cloudEvents:type","OrderPaid"],["cloudEvents:source","consign/broker"],["cloudEvents:subject","1"],["cloudEvents:time","2026-12-22T00:58:54.903000Z"]]',1797901135071,0,NULL,NULL,X'7B226F726465724964223A20312C2022616D6F756E74223A203130307D');
INSERT INTO "consign_queue_message" VALUES(4,'audit','paid-2','OrderPaid','[["consign-business-key","order:2:paid"],["consign-aggregate-type","order"],["consign-aggregate-id","2"],["consign-aggregate-version","1"],["cloudEvents:specversion","1.0"],["cloudEvents:id","paid-2"],["cloudEvents:type","OrderPaid"],["cloudEvents:source","consign/broker"],["cloudEvents:subject","2"],["cloudEvents:time","2026-12-22T00:58:54.903000Z"]]',1797901135071,0,NULL,NULL,X'7B226F726465724964223A20322C2022616D6F756E74223A203230307D');
INSERT INTO "consign_queue_message" VALUES(6,'audit','paid-3','OrderPaid','[["consign-business-key","order:3:paid"],["consign-aggregate-type","order"],["consign-aggregate-id","3"],["consign-aggregate-version","1"],["cloudEvents:specversion","1.0"],["cloudEvents:id","paid-3"],["cloudEvents:type","OrderPaid"],["cloudEvents:source","consign/broker"],["cloudEvents:subject","3"],["cloudEvents:time","2026-12-22T00:58:54.903000Z"]]',1797901135073,0,NULL,NULL,X'7B226F726465724964223A20332C2022616D6F756E74223A203330307D');
INSERT INTO "consign_queue_message" VALUES(7,'points','paid-4','OrderPaid','[["consign-business-key","order:4:paid"],["consign-aggregate-type","order"],["consign-aggregate-id","4"],["consign-aggregate-version","1"],["cloudEvents:specversion","1.0"],["cloudEvents:id","paid-4"],["cloudEvents:type","OrderPaid"],["cloudEvents:source","consign/broker"],["cloudEvents:subject","4"],["cloudEvents:time","2026-12-22T00:58:57.405000Z"]]',1797901137442,1,'015bb7a591c7f0ceac3e296c1584e8db',1797901148416,X'7B226F726465724964223A20342C2022616D6F756E74223A203430307D');
INSERT INTO "consign_queue_message" VALUES(8,'audit','paid-4','OrderPaid','[["consign-business-key","order:4:paid"],["consign-aggregate-type","order"],["consign-aggregate-id","4"],["consign-aggregate-version","1"],["cloudEvents:specversion","1.0"],["cloudEvents:id","paid-4"],["cloudEvents:type","OrderPaid"],["cloudEvents:source","consign/broker"],["cloudEvents:subject","4"],["cloudEvents:time","2026-12-22T00:58:57.405000Z"]]',1797901137442,0,NULL,NULL,X'7B226F726465724964223A20342C2022616D6F756E74223A203430307D');
INSERT INTO "consign_queue_message" VALUES(9,'points','paid-5','OrderPaid','[["consign-business-key","order:5:paid"],["consign-aggregate-type","order"],["consign-aggregate-id","5"],["consign-aggregate-version","1"],["cloudEvents:specversion","1.0"],["cloudEvents:id","paid-5"],["cloudEvents:type","OrderPaid"],["cloudEvents:source","consign/broker"],["cloudEvents:subject","5"],["cloudEvents:time","2026-12-22T00:58:57.405000Z"]]',1797901137443,1,'015bb7a591c7f0ceac3e296c1584e8db',1797901148416,X'7B226F726465724964223A20352C2022616D6F756E74223A203530307D');
INSERT INTO "consign_queue_message" VALUES(10,'audit','paid-5','OrderPaid','[["consign-business-key","order:5:paid"],["consign-aggregate-type","order"],["consign-aggregate-id","5"],["consign-aggregate-version","1"],["cloudEvents:specversion","1.0"],["cloudEvents:id","paid-5"],["cloudEvents:type","OrderPaid"],["cloudEvents:source","consign/broker"],["cloudEvents:subject","5"],["cloudEvents:time","2026-12-22T00:58:57.405000Z"]]',1797901137443,0,NULL,NULL,X'7B226F726465724964223A20352C2022616D6F756E74223A203530307D');
INSERT INTO "consign_queue_message" VALUES(11,'points','paid-6','OrderPaid','[["consign-business-key","order:6:paid"],["consign-aggregate-type","order"],["consign-aggregate-id","6"],["consign-aggregate-version","1"],["cloudEvents:specversion","1.0"],["cloudEvents:id","paid-6"],["cloudEvents:type","OrderPaid"],["cloudEvents:source","consign/broker"],["cloudEvents:subject","6"],["cloudEvents:time","2026-12-22T00:58:57.405000Z"]]',1797901137444,1,'015bb7a591c7f0ceac3e296c1584e8db',1797901148416,X'7B226F726465724964223A20362C2022616D6F756E74223A203630307D');
INSERT INTO "consign_queue_message" VALUES(12,'audit','paid-6','OrderPaid','[["consign-business-key","order:6:paid"],["consign-aggregate-type","order"],["consign-aggregate-id","6"],["consign-aggregate-version","1"],["cloudEvents:specversion","1.0"],["cloudEvents:id","paid-6"],["cloudEvents:type","OrderPaid"],["cloudEvents:source","consign/broker"],["cloudEvents:subject","6"],["cloudEvents:time","2026-12-22T00:58:57.405000Z"]]',1797901137444,0,NULL,NULL,X'7B226F726465724964223A20362C2022616D6F756E74223A203630307D');
INSERT INTO "consign_queue_message" VALUES(13,'points','paid-7','OrderPaid','[["consign-business-key","order:7:paid"],["consign-aggregate-type","order"],["consign-aggregate-id","7"],["consign-aggregate-version","1"],["cloudEvents:specversion","1.0"],["cloudEvents:id","paid-7"],["cloudEvents:type","OrderPaid"],["cloudEvents:source","consign/broker"],["cloudEvents:subject","7"],["cloudEvents:time","2026-12-22T00:58:59.656000Z"]]',1797901139773,0,NULL,NULL,X'7B226F726465724964223A20372C2022616D6F756E74223A203730307D');
INSERT INTO "consign_queue_message" VALUES(14,'audit','paid-7','OrderPaid','[["consign-business-key","order:7:paid"],["consign-aggregate-type","order"],["consign-aggregate-id","7"],["consign-aggregate-version","1"],["cloudEvents:specversion","1.0"],["cloudEvents:id","paid-7"],["cloudEvents:type","OrderPaid"],["cloudEvents:source","consign/broker"],["cloudEvents:subject","7"],["cloudEvents:time","2026-12-22T00:58:59.656000Z"]]',1797901139773,0,NULL,NULL,X'7B226F726465724964223A20372C2022616D6F756E74223A203730307D');
CREATE TABLE customer_order (id integer primary key, amount integer not null);
INSERT INTO "customer_order" VALUES(1,100);
INSERT INTO "customer_order" VALUES(2,200);
INSERT INTO "customer_order" VALUES(3,300);
INSERT INTO "customer_order" VALUES(4,400);
INSERT INTO "customer_order" VALUES(5,500);
INSERT INTO "customer_order" VALUES(6,600);
INSERT INTO "customer_order" VALUES(7,700);
CREATE INDEX consign_queue_message_queue ON consign_queue_message (queue);
DELETE FROM "sqlite_sequence";
INSERT INTO "sqlite_sequence" VALUES('consign_queue_message',14);
COMMIT;
