"""Receives the messages that consign pushes: `uvicorn serve:app --port 8080`."""

import os

from fastapi import FastAPI

from shop import inbox

app = FastAPI()
app.add_route("/events", inbox.asgi(os.environ["WEBHOOK_SECRET"]), methods=["POST"])  # type: ignore[arg-type]
