"""Publishes an event with pika, or prints the next message of a queue as JSON.

with_pika.py URL publish EXCHANGE KEY BODY
with_pika.py URL binary EXCHANGE
with_pika.py URL numbers EXCHANGE KEY COUNT PROPERTIES
with_pika.py URL get QUEUE
"""

import json
import sys

import pika
from pika.adapters.blocking_connection import BlockingChannel


def publish(channel: BlockingChannel, exchange: str, key: str, body: str) -> None:
    properties = pika.BasicProperties(
        content_type="application/json; charset=utf-8",
        message_id="user-1",
        correlation_id="request-7",
        headers={"tenant": "acme", "version": 2, "flags": {"beta": True}},
    )
    channel.confirm_delivery()
    channel.basic_publish(exchange, key, body.encode(), properties, mandatory=True)


def binary(channel: BlockingChannel, exchange: str) -> None:
    """Publishes six events with one body. The first four have bytes that are no UTF-8."""
    channel.confirm_delivery()
    for key, properties in [
        ("user.created", pika.BasicProperties(correlation_id=b"\xff\x00", message_id=b"\xfe\x01")),
        ("user.created", pika.BasicProperties(message_id=b"\xfe\x02" * 100)),
        ("user.created", pika.BasicProperties(headers={b"\xe9": {b"\xe9": "nested"}})),
        (b"user.\xe9", pika.BasicProperties()),
        ("user.created", pika.BasicProperties(message_id="7")),
        ("user.paid", pika.BasicProperties(message_id="7")),
    ]:
        channel.basic_publish(exchange, key, b"7", properties, mandatory=True)


def numbers(channel: BlockingChannel, exchange: str, key: str, count: str, properties: str) -> None:
    """Publishes the numbers below `count`, with the properties of a JSON object."""
    channel.confirm_delivery()
    for number in range(int(count)):
        own = pika.BasicProperties(**json.loads(properties))
        channel.basic_publish(exchange, key, str(number).encode(), own, mandatory=True)


def nul(channel: BlockingChannel, queue: str) -> None:
    """Publishes a message that is no job, with a NUL in a property and in the name of a header."""
    channel.confirm_delivery()
    properties = pika.BasicProperties(correlation_id="order\0", headers={"a\0": 1})
    channel.basic_publish("", queue, b"<order/>", properties, mandatory=True)


def get(channel: BlockingChannel, queue: str) -> None:
    method, properties, body = channel.basic_get(queue, auto_ack=True)
    print(json.dumps({"key": method.routing_key, "body": json.loads(body), **vars(properties)}))


if __name__ == "__main__":
    url, command, *arguments = sys.argv[1:]
    with pika.BlockingConnection(pika.URLParameters(url)) as connection:
        commands = {"publish": publish, "binary": binary, "numbers": numbers, "nul": nul, "get": get}
        commands[command](connection.channel(), *arguments)
