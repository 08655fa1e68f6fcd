"""Qpid Proton scenarios. Their output is compared with RabbitMQ's."""
import uuid

from proton import Array, Data, Delivery, Described, Handler, Link, Message, UNDESCRIBED, char, symbol, timestamp, ubyte, ulong
from proton.utils import LinkDetached

from proton_client import PREFIX, Configure, bodies, connect, drain, link_name, main, publish, receiver

QUEUE, DEAD, STREAM = (f"/queues/{PREFIX}{name}" for name in ("q", "dead", "s"))
FROM_FIRST = Configure(lambda link: link.source.filter.put_dict({symbol("rabbitmq:stream-offset-spec"): "first"}))


def case_capabilities():
    connection = connect()
    offered = [str(c) for c in connection.conn.remote_offered_capabilities]
    print({c: c in offered for c in ("ANONYMOUS-RELAY", "LINK_PAIR_V1_0")})
    transport = connection.conn.transport
    print("frame size", transport.remote_max_frame_size, "idle timeout", transport.remote_idle_timeout, "highest channel", transport.remote_channel_max)


def case_types():
    values = [None, char("ü"), symbol("s"), ubyte(1), ulong(2**63), timestamp(1), uuid.UUID(int=1), b"\0", [1, [2.5]], {symbol("k"): {1: "v"}},
              Array(UNDESCRIBED, Data.SYMBOL, symbol("a"), symbol("b")), Described(symbol("example:type"), ["v"])]
    publish(QUEUE, values)
    r = receiver(QUEUE)
    print(ascii(r.receive().body))
    r.reject()
    r.close()
    annotations = receiver(DEAD).receive().annotations
    deaths = annotations[symbol("x-opt-deaths")]
    print("annotation keys", {type(key).__name__ for key in annotations}, "deaths", type(deaths).__name__)
    for death in deaths:
        print(sorted((str(key), type(key).__name__, type(value).__name__) for key, value in death.items()))


class RawReceiver(Handler):
    """Collects the encoded messages of a link."""

    def __init__(self, address, options=None):
        self.connection, self.received = connect(), []
        self.link = self.connection.container.create_receiver(self.connection.conn, address, name=link_name(), handler=self, options=options)

    def on_delivery(self, event):
        if event.delivery.readable and not event.delivery.partial:
            self.received.append((event.delivery, self.link.recv(event.delivery.pending)))
            self.link.advance()

    def take(self, outcome):
        self.link.flow(1)
        self.connection.wait(lambda: self.received)
        delivery, encoded = self.received.pop()
        delivery.update(outcome)
        delivery.settle()
        return encoded


def case_bytes():
    # No encoder would choose these encodings: 32-bit sizes for short values, and a trailing null.
    bare = bytes.fromhex("005373 d0 0000000b 00000002 b1 00000001 69 40"
                         "005374 d1 00000013 00000002 b1 00000001 6b 80 0000000000000001"
                         "005375 b0 00000001 61 005375 a0 01 62"
                         "005378 c1 07 02 a3 03 782d66 41")
    for address in QUEUE, STREAM:
        connection = connect()
        link = connection.create_sender(address).link
        connection.wait(lambda: link.credit)
        delivery = link.delivery("1")
        link.stream(bytes.fromhex("005370 c0 02 01 41") + bare)
        link.advance()
        connection.wait(lambda: delivery.settled)
        print(address, delivery.remote_state)
    r = RawReceiver(QUEUE)
    print("unchanged:", r.take(Delivery.RELEASED).endswith(bare))
    print("unchanged after a requeue:", r.take(Delivery.REJECTED).endswith(bare))
    r.connection.close()
    print("unchanged as a dead letter:", RawReceiver(DEAD).take(Delivery.ACCEPTED).endswith(bare))
    print("unchanged in a stream:", RawReceiver(STREAM, FROM_FIRST).take(Delivery.ACCEPTED).endswith(bare))


def case_drain():
    r = receiver(QUEUE)
    print("empty:", bodies(drain(r)), "credit", r.link.credit)
    publish(QUEUE, "1", "2", "3")
    print("less credit than messages:", bodies(drain(r, 2)), "credit", r.link.credit)
    print("more credit than messages:", bodies(drain(r)), "credit", r.link.credit)
    publish(QUEUE, "4")
    r.link.drain_mode = False
    print("after the drain:", r.receive().body)


def case_errors():
    connection = connect()
    second = Configure(lambda link: setattr(link, "rcv_settle_mode", Link.RCV_SECOND))
    for what, attach in {
        "missing source": lambda: receiver(QUEUE + "-missing", connection=connection),
        "missing target": lambda: connection.create_sender(QUEUE + "-missing"),
        "settle mode second": lambda: connection.create_sender(QUEUE, name=link_name(), options=second).send(Message(body="m")),
    }.items():
        try:
            attach()
            print(what, "attached")
        except LinkDetached as e:
            print(what, e.condition)
    print("the session still works:", connection.create_sender(DEAD).send(Message(body="m")).remote_state)


def case_request():
    temporary = Configure(lambda link: link.source.capabilities.put_object(Array(UNDESCRIBED, Data.SYMBOL, symbol("temporary-queue"))))
    replies = connect().create_receiver(None, dynamic=True, options=temporary)
    publish(QUEUE, Message(id=ulong(7), reply_to=replies.link.remote_source.address, body="request"))
    request = receiver(QUEUE).receive()
    publish(None, Message(address=request.reply_to, correlation_id=request.id, body="reply"))
    reply = replies.receive()
    print(reply.address, int(reply.correlation_id), reply.body)


main(case_capabilities, case_types, case_bytes, case_drain, case_errors, case_request)
