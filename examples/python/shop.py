"""What the three programs share: the database and the event's payload."""

import os
from typing import Annotated

from pydantic import BaseModel, Field
from sqlalchemy import create_engine

engine = create_engine(os.environ["DATABASE_URL"], pool_pre_ping=True, hide_parameters=True)

Positive = Annotated[int, Field(strict=True, gt=0, lt=2**63)]


class OrderPaid(BaseModel, validate_by_name=True, serialize_by_alias=True):
    order_id: Annotated[Positive, Field(alias="orderId")]
    user_id: Annotated[Positive, Field(alias="userId")]
    amount: Positive
