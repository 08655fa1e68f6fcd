"""What the Proton programs share. Their arguments are: CASE PREFIX URL URL URL."""
import itertools
import sys

from proton import Delivery, Message
from proton.reactor import Container, LinkOption
from proton.utils import BlockingConnection

TIMEOUT = 50
PREFIX = "".join(sys.argv[2:3])
_urls = itertools.cycle(sys.argv[3:])
_links = itertools.count()
_connections = []


class Configure(LinkOption):
    """Calls a function with the link before it attaches."""

    def __init__(self, change):
        self.apply = change


def connect(container_id=None):
    """Connects to the next node."""
    container = Container()
    container.container_id = container_id or container.container_id
    _connections.append(BlockingConnection(next(_urls), timeout=TIMEOUT, container=container, user="guest", password="guest",
                                           allowed_mechs="PLAIN", allow_insecure_mechs=True))
    return _connections[-1]


def link_name():
    return f"link-{next(_links)}"


def publish(address, *messages, options=None):
    """Sends messages, or durable messages with these bodies. Each must be accepted."""
    connection = connect()
    sender = connection.create_sender(address, options=options)
    for m in messages:
        delivery = sender.send(m if isinstance(m, Message) else Message(body=m, durable=True))
        assert delivery.remote_state == Delivery.ACCEPTED, delivery.remote_state
    connection.close()


def receiver(address, options=None, connection=None, name=None):
    """Attaches a receiver. It has no credit until receive or drain grants some."""
    return (connection or connect()).create_receiver(address, credit=0, name=name or link_name(), options=options)


def drain(r, credit=100, accept=True):
    """Returns the messages that the broker sends before it completes a drain."""
    r.link.drain(credit)
    r.connection.wait(lambda: not r.link.draining() and not r.link.queued, msg="draining")
    messages = [r.fetcher.pop() for _ in range(r.fetcher.has_message)]
    while accept and r.fetcher.unsettled:
        r.accept()
    return messages


def bodies(messages):
    return [m.body for m in messages]


def main(*cases):
    """Runs the case that the arguments name. Without arguments, it lists the cases."""
    by_name = {case.__name__.removeprefix("case_"): case for case in cases}
    if len(sys.argv) == 1:
        print(*by_name)
        return
    by_name[sys.argv[1]]()
    for connection in _connections:
        connection.close()
