"""Calls tasks that `task_routes` sends to a queue, and prints their ids by label as JSON.

with_celery.py URL QUEUE supported|unsupported|texts|delayed
"""

import json
import sys
from datetime import datetime, timedelta, timezone
from uuid import UUID

from celery import Celery, chain
from celery.result import AsyncResult
from kombu.transport import native_delayed_delivery

url, queue, group = sys.argv[1:]
app = Celery(broker=url)
app.conf.task_routes = {"images.resize": {"queue": queue}}
app.conf.broker_transport_options = {"confirm_publish": True}


@app.task(name="images.resize")
def resize(label: str, width: int, image: UUID | None = None) -> None:
    raise NotImplementedError("a Rust worker runs this task")


def supported() -> dict[str, AsyncResult]:
    eta = datetime.now(timezone(timedelta(hours=-5))) + timedelta(seconds=2)
    return {
        "eta": resize.apply_async(("eta", int(eta.timestamp() * 1000)), eta=eta, expires=600),
        "args": resize.delay("args", 1),
        "kwargs": resize.delay(width=2, label="kwargs"),
        "both": resize.delay("both", width=2**53 + 1),
        "uuid": resize.delay("uuid", 4, UUID(int=51966)),
        "priority": resize.apply_async(("priority", 5), priority=7),
        # The broker would drop a task that has expired already.
        "expired": resize.apply_async(("expired", 6), countdown=900, expires=600),
    }


def unsupported() -> dict[str, AsyncResult]:
    return {
        "pickle": resize.apply_async(("pickle", 1), serializer="pickle"),
        "chain": chain(resize.si("first", 1), resize.si("second", 2)).delay().parent,
    }


def texts() -> dict[str, AsyncResult]:
    """Sends three tasks with one id. The first argument of each is no string."""
    labels = [b"AAEC", b"\xff", UUID(int=51966)]
    return {str(n): resize.apply_async((it, n), task_id="one") for n, it in enumerate(labels)}


def delayed() -> dict[str, AsyncResult]:
    """Sends a task through the delay queues, which a Celery worker would have declared."""
    app.conf.task_create_missing_queue_type = "quorum"
    app.conf.task_create_missing_queue_exchange_type = "topic"
    app.conf.task_default_queue_type = "quorum"
    with app.connection_for_write() as connection:
        native_delayed_delivery.declare_native_delayed_delivery_exchanges_and_queues(connection, "classic")
    return {"delayed": resize.apply_async(("delayed", 1), countdown=2)}


groups = {"supported": supported, "unsupported": unsupported, "texts": texts, "delayed": delayed}
results = groups[group]()
print(json.dumps({label: result.id for label, result in results.items()}))
