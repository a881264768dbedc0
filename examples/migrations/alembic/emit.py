import os

from sqlalchemy import create_engine, text

url = os.environ["DATABASE_URL"]
url = url.replace("postgres:", "postgresql+psycopg:").replace("mysql:", "mysql+pymysql:")
table = "consign.outbox_event" if url.startswith("postgres") else "outbox_event"

with create_engine(url).begin() as db:
    insert = f"INSERT INTO {table} (event_id, event_type, payload) VALUES ('e-1', 'OrderPaid', :payload)"
    db.execute(text(insert), {"payload": '{"orderId": 1}'})
