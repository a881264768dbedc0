import json
import os
from uuid import uuid4

from sqlalchemy import create_engine, text

EMIT = "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload) VALUES (:e, :id, 'Sold', :p)"
sale = {"id": str(uuid4()), "amount": 100}
with create_engine(os.environ["DATABASE_URL"]).begin() as db:  # both rows are stored, or neither
    db.execute(text("INSERT INTO sale (id, amount) VALUES (:id, :amount)"), sale)
    db.execute(text(EMIT), {"e": str(uuid4()), "id": sale["id"], "p": json.dumps(sale)})
