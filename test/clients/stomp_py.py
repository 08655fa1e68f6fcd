"""stomp.py through different nodes, with pika on the AMQP side.

usage: stomp_py.py STOMP_ADDRS AMQP_ADDRS TLS_ADDR CA_FILE CLIENT_CERT CLIENT_KEY
The lists of addresses are separated by commas. The client certificate names the user "device",
whose password is PASSWORD.
"""
import itertools
import json
import queue
import sys
import threading
import uuid
from typing import Any, Callable

import pika
import stomp

import warrentest

PASSWORD = "a:b\\c"  # stomp.py sends it as it is, so the server must not decode \c
TIMEOUT = 30


def address(text: str) -> tuple[str, int]:
    host, port = text.rsplit(":", 1)
    return host, int(port)


stomp_nodes = itertools.cycle([address(a) for a in sys.argv[1].split(",")])
amqp_nodes = itertools.cycle(reversed(sys.argv[2].split(",")))
tls_node = address(sys.argv[3])
ca_file, client_cert, client_key = sys.argv[4:7]


def name() -> str:
    return "stomp-py-" + uuid.uuid4().hex[:8]


class Client(stomp.ConnectionListener):
    """A connection to the next node, and what it has received."""

    def __init__(self, version: Any = stomp.Connection12, login: tuple[str, ...] = ("guest", "guest"),
                 tls: dict[str, str] | None = None, **options: Any) -> None:
        self.messages: queue.Queue[Any] = queue.Queue()
        self.responses: queue.Queue[Any] = queue.Queue()
        self.heartbeats = threading.Semaphore(0)
        self.closed = threading.Event()
        node = next(stomp_nodes) if tls is None else tls_node
        if version is not stomp.Connection10:
            options["vhost"] = "/"
        self.conn = version([node], **options)
        if tls is not None:
            self.conn.set_ssl([node], ca_certs=ca_file, **tls)
        self.conn.set_listener("", self)
        self.conn.connect(*login, wait=True)

    def on_message(self, frame: Any) -> None:
        self.messages.put(frame)

    def on_receipt(self, frame: Any) -> None:
        self.responses.put(frame)

    on_error = on_receipt

    def on_heartbeat(self) -> None:
        self.heartbeats.release()

    def on_disconnected(self) -> None:
        self.closed.set()

    def do(self, method: str, *args: Any, **headers: Any) -> None:
        """Sends a frame and waits for its receipt."""
        receipt = name()
        getattr(self.conn, method)(*args, receipt=receipt, **headers)
        response = self.responses.get(timeout=TIMEOUT)
        assert (response.cmd, response.headers["receipt-id"]) == ("RECEIPT", receipt), response

    def next(self) -> Any:
        return self.messages.get(timeout=TIMEOUT)


def amqp_get(channel: Any, queue_name: str) -> Any:
    message = next(channel.consume(queue_name, auto_ack=True, inactivity_timeout=TIMEOUT))
    channel.cancel()
    return message


def every_version_sends_and_acknowledges() -> None:
    acks: dict[Any, Callable[[Any], tuple[str, ...]]] = {
        stomp.Connection10: lambda h: (h["message-id"],),
        stomp.Connection11: lambda h: (h["message-id"], h["subscription"]),
        stomp.Connection12: lambda h: (h["ack"],),
    }
    for version, ack in acks.items():
        destination, sender, receiver = "/queue/" + name(), Client(version), Client(version)
        receiver.do("subscribe", destination, id="1", ack="client-individual", headers={"prefetch-count": 1})
        for i in range(3):
            sender.do("send", destination, "grüße %d" % i, headers={"url": "http://host/a\\b"})
        for i in range(3):
            m = receiver.next()
            assert (m.body, m.headers["url"]) == ("grüße %d" % i, "http://host/a\\b"), m
            receiver.conn.ack(*ack(m.headers))
        receiver.do("disconnect")


def stomp_to_amqp_and_back() -> None:
    requests, client = name(), Client(auto_decode=False)
    body = bytes(range(256)) * 4096
    client.do("send", "/queue/" + requests, body, content_type="image/png",
              headers={"reply-to": "/temp-queue/r", "correlation-id": "7", "persistent": "true", "k": "v"})
    channel = warrentest.connect(next(amqp_nodes)).channel()
    _, p, received = amqp_get(channel, requests)
    assert (p.content_type, p.correlation_id, p.delivery_mode, p.headers["k"]) == ("image/png", "7", 2, "v"), p
    assert received == body
    channel.basic_publish("", p.reply_to, body[::-1], pika.BasicProperties(correlation_id="7", headers={"n": 1, "t": {"a": [True]}}))
    m = client.next()
    assert (m.headers["subscription"], m.headers["correlation-id"], m.headers["n"]) == ("/temp-queue/r", "7", "1"), m.headers
    assert json.loads(m.headers["t"]) == {"a": [True]} and m.body == body[::-1]


def topics_reach_both_protocols() -> None:
    key, subscriber = name(), Client()
    subscriber.do("subscribe", "/topic/%s.#" % key, id="1")
    channel = warrentest.connect(next(amqp_nodes)).channel()
    bound = channel.queue_declare("", exclusive=True).method.queue
    channel.queue_bind(bound, "amq.topic", key + ".stomp")
    Client().do("send", "/topic/%s.stomp" % key, "from STOMP")
    channel.basic_publish("amq.topic", key + ".amqp", b"from AMQP")
    assert amqp_get(channel, bound)[2] == b"from STOMP"
    assert [subscriber.next().body, subscriber.next().body] == ["from STOMP", "from AMQP"]


def a_durable_subscription_moves_to_another_node() -> None:
    topic, durable = "/topic/" + name(), {"durable": "true", "auto-delete": "false"}
    first, second = Client(), Client()
    first.do("subscribe", topic, id="d", ack="client", headers=dict(durable))
    second.do("send", topic, "unacknowledged")
    first.next()
    first.do("disconnect")
    second.do("send", topic, "while away")
    second.do("subscribe", topic, id="d", headers=dict(durable))
    received = [(m.body, m.headers["redelivered"]) for m in (second.next(), second.next())]
    assert received == [("unacknowledged", "true"), ("while away", "false")], received
    second.do("unsubscribe", "d", durable="true")


def a_transaction_moves_a_message() -> None:
    source, target, worker, observer = "/queue/" + name(), "/queue/" + name(), Client(), Client()
    observer.do("subscribe", target, id="1")
    observer.do("send", source, "job")
    worker.do("subscribe", source, id="1", ack="client")
    job = worker.next()
    for end in ("abort", "commit"):
        transaction = worker.conn.begin()
        worker.conn.send(target, end, transaction=transaction)
        worker.conn.ack(job.headers["ack"], transaction=transaction)
        worker.do(end, transaction)
    worker.do("disconnect")
    assert observer.next().body == "commit"
    assert warrentest.connect(next(amqp_nodes)).channel().queue_declare(source[7:], passive=True).method.message_count == 0


def a_full_queue_refuses_with_error() -> None:
    destination, client = "/queue/" + name(), Client()
    client.do("send", destination, "fits", headers={"x-max-length": 1, "x-overflow": "reject-publish"})
    client.conn.send(destination, "does not fit", receipt="2")
    error = client.responses.get(timeout=TIMEOUT)
    assert (error.cmd, error.headers["message"], error.headers["receipt-id"]) == ("ERROR", "Message refused", "2"), error
    assert client.closed.wait(TIMEOUT)


def the_server_sends_heartbeats() -> None:
    client = Client(heartbeats=(0, 1000), heart_beat_receive_scale=TIMEOUT)
    assert all(client.heartbeats.acquire(timeout=TIMEOUT) for _ in range(3))


def tls_with_a_password_or_a_certificate() -> None:
    for login, tls in ((("device", PASSWORD), {}), ((), {"cert_file": client_cert, "key_file": client_key})):
        destination, client = "/queue/" + name(), Client(login=login, tls=tls)
        client.do("send", destination, "over TLS", headers={"user-id": "device"})  # the server checks this header
        client.do("subscribe", destination, id="1")
        assert client.next().body == "over TLS"


warrentest.run([(case.__name__, case) for case in (
    every_version_sends_and_acknowledges, stomp_to_amqp_and_back, topics_reach_both_protocols,
    a_durable_subscription_moves_to_another_node, a_transaction_moves_a_message, a_full_queue_refuses_with_error,
    the_server_sends_heartbeats, tls_with_a_password_or_a_certificate,
)], limit=90)
