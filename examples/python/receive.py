"""Adds each order that consign pushes to the user's spending, once."""

import os

from flask import Flask, request
from pydantic import ValidationError
from sqlalchemy import text
from sqlalchemy.exc import IntegrityError
from standardwebhooks.webhooks import Webhook, WebhookVerificationError

from shop import OrderPaid, engine

INSERT_KEY = text("INSERT INTO received_request (idempotency_key) VALUES (:key)")
ADD_SPENT = text("UPDATE account SET spent = spent + :amount WHERE user_id = :user_id")

app = Flask(__name__)
app.config["MAX_CONTENT_LENGTH"] = 2**20  # consign sends at most 1 MiB
webhook = Webhook(os.environ["WEBHOOK_SECRET"])


@app.post("/events")
def receive() -> tuple[str, int]:
    try:
        webhook.verify(request.get_data(), dict(request.headers), json_parse=False)
        key = request.headers.get("Idempotency-Key")
        if key != request.headers["webhook-id"]:  # the signature covers only webhook-id
            return "the idempotency key is not signed", 401
        order = OrderPaid.model_validate_json(request.get_data())
    except WebhookVerificationError:
        return "the signature is invalid", 401
    except ValidationError:
        return "the payload is invalid", 422

    # A database error becomes status 500, and consign retries the request.
    with engine.connect() as db:  # rolls back unless it reaches the commit
        try:
            db.execute(INSERT_KEY, {"key": key})
        except IntegrityError:
            return "", 204  # a duplicate
        if db.execute(ADD_SPENT, {"amount": order.amount, "user_id": order.user_id}).rowcount != 1:
            return "the user has no account", 422
        db.commit()
    return "", 204


if __name__ == "__main__":
    app.run(port=int(os.environ.get("PORT", "8080")))
