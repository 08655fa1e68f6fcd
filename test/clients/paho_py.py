"""paho for Python through different nodes, with stomp.py and pika for the other protocols.

usage: paho_py.py ENDPOINTS
ENDPOINTS is JSON; see mqttEndpoints in mqtt_test.go.
"""
import functools
import itertools
import json
import queue
import socket
import sys
import uuid
from typing import Any, Callable
from urllib.parse import urlsplit

import paho.mqtt.client as mqtt
import pika
import stomp
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

import warrentest

TIMEOUT = 30
VERSIONS = {"3.1": mqtt.MQTTv31, "3.1.1": mqtt.MQTTv311, "5.0": mqtt.MQTTv5}

endpoints = json.loads(sys.argv[1])
nodes = itertools.cycle(range(len(endpoints["MQTT"])))


def name() -> str:
    return "py" + uuid.uuid4().hex[:8]


def properties(packet: int, **values: Any) -> Properties:
    result = Properties(packet)
    for key, value in values.items():
        setattr(result, key, value)
    return result


class Client:
    """A connection to the next node. With a session name, the session is persistent."""

    def __init__(self, version: int, transport: str = "tcp", session: str = "", will: str = "",
                 messages: queue.Queue[Any] | None = None) -> None:
        self.messages: queue.Queue[Any] = messages or queue.Queue()
        self.responses: queue.Queue[Any] = queue.Queue()
        v5, node = version == mqtt.MQTTv5, next(nodes)
        self.paho = c = mqtt.Client(session or name(), clean_session=None if v5 else not session, protocol=version,
                                    transport="websockets" if transport == "websocket" else "tcp", reconnect_on_failure=False)
        url = urlsplit("//" + endpoints["MQTT"][node])
        if transport == "websocket":
            url = urlsplit(endpoints["WebSocket"][node])
            c.ws_set_options(url.path)
        elif transport == "tls":
            url = urlsplit("//" + endpoints["TLS"].replace("127.0.0.1", "localhost"))
            c.tls_set(endpoints["CA"], endpoints["Cert"], endpoints["Key"])
        if will:
            c.will_set(will, "gone", qos=2)
        c.on_connect = lambda _c, _u, flags, code, *_: self.responses.put((code, flags["session present"]))
        c.on_subscribe = lambda _c, _u, _id, codes, *_: self.responses.put([getattr(k, "value", k) for k in codes])
        c.on_message = lambda _c, _u, message: self.messages.put(message)
        options = {"clean_start": not session, "properties": properties(PacketTypes.CONNECT, SessionExpiryInterval=600 if session else 0)}
        c.connect(url.hostname, url.port, **(options if v5 else {}))
        c.loop_start()
        code, self.resumed = self.responses.get(timeout=TIMEOUT)
        assert code == 0, code

    def subscribe(self, topic: str, qos: int = 2) -> None:
        self.paho.subscribe(topic, qos)
        granted = self.responses.get(timeout=TIMEOUT)
        assert granted == [qos], granted

    def publish(self, topic: str, *payloads: str, qos: int = 2, **options: Any) -> None:
        for sent in [self.paho.publish(topic, payload, qos, **options) for payload in payloads]:
            sent.wait_for_publish(TIMEOUT)
            assert sent.is_published()

    def next(self) -> Any:
        return self.messages.get(timeout=TIMEOUT)

    def expect(self, *payloads: str) -> None:
        got = tuple(self.next().payload.decode() for _ in payloads)
        assert got == payloads, got

    def disconnect(self) -> None:
        self.paho.disconnect()
        self.paho.loop_stop()


def every_qos_over_every_transport(version: int) -> None:
    payloads = [str(i) for i in range(50)] + ["x" * 300_000]
    for transport, qos in itertools.product(("tcp", "tls", "websocket"), range(3)):
        topic, subscriber, publisher = name(), Client(version, transport), Client(version, transport)
        subscriber.subscribe(topic + "/+", qos)
        publisher.publish(topic + "/v1.0", *payloads, qos=qos)
        for payload in payloads:
            m = subscriber.next()
            assert (m.topic, m.qos, m.payload.decode()) == (topic + "/v1.0", qos, payload), (transport, m.topic, m.qos, m.payload[:20])
        subscriber.disconnect()
        publisher.disconnect()


def a_session_resumes_through_another_node(version: int) -> None:
    topic, publisher, first = name(), Client(version), Client(version, session=(session := name()))
    assert not first.resumed
    first.subscribe(topic)
    first.disconnect()
    payloads = [str(i) for i in range(30)]
    publisher.publish(topic, *payloads)
    second = Client(version, "websocket", session=session)
    assert second.resumed or version == mqtt.MQTTv31  # 3.1 has no such flag
    publisher.publish(topic, "live")
    second.expect(*payloads, "live")


def a_broken_connection_sends_its_will(version: int) -> None:
    topic, watcher = name(), Client(version)
    watcher.subscribe(topic + "/#")
    Client(version, will=topic + "/polite").disconnect()
    Client(version, will=topic + "/broken").paho.socket().shutdown(socket.SHUT_RDWR)
    m = watcher.next()
    assert (m.topic, m.qos, m.payload) == (topic + "/broken", 2, b"gone"), m.topic


def retained_messages_match_wildcards(version: int) -> None:
    topic, publisher, subscriber = name(), Client(version), Client(version)
    publisher.publish(topic + "/a", "old", "new", retain=True)
    publisher.publish(topic + "/b", "deleted", "", retain=True)
    subscriber.subscribe(topic + "/+")
    m = subscriber.next()
    assert (m.topic, m.retain, m.payload) == (topic + "/a", True, b"new"), (m.topic, m.payload)
    publisher.publish(topic + "/c", "live")
    subscriber.expect("live")


def a_shared_subscription_delivers_each_message_once(version: int) -> None:
    topic, first = name(), Client(version)
    for member in (first, Client(version, session=name(), messages=first.messages)):
        member.subscribe("$share/workers/" + topic)
    Client(version).publish(topic, *map(str, range(60)))
    got = sorted(int(first.next().payload) for _ in range(60))
    assert got == list(range(60)), got


def request_and_response() -> None:
    topic, server, client = name(), Client(mqtt.MQTTv5), Client(mqtt.MQTTv5)
    server.subscribe(topic + "/request")
    client.subscribe(topic + "/response")
    pairs = [("b", "1"), ("a", "2"), ("b", "3")]
    client.publish(topic + "/request", "ping", properties=properties(
        PacketTypes.PUBLISH, ResponseTopic=topic + "/response", CorrelationData=b"\x00\xff", UserProperty=pairs))
    request = server.next().properties
    assert request.UserProperty == pairs, request
    server.publish(request.ResponseTopic, "pong", properties=properties(PacketTypes.PUBLISH, CorrelationData=request.CorrelationData))
    assert client.next().properties.CorrelationData == b"\x00\xff"


def messages_flow_between_all_protocols() -> None:
    """Each protocol publishes through its own node, and all three receive each message with its content type and header."""
    topic, device = name(), Client(mqtt.MQTTv5)
    device.subscribe(topic + "/+")
    node, frames = urlsplit("//" + endpoints["STOMP"][next(nodes)]), queue.Queue[Any]()
    web, listener = stomp.Connection12([(node.hostname, node.port)], vhost="/"), stomp.ConnectionListener()
    listener.on_message = listener.on_receipt = frames.put
    web.set_listener("", listener)
    web.connect("guest", "guest", wait=True)
    web.subscribe(f"/topic/{topic}.*", id="1", receipt="1")
    assert frames.get(timeout=TIMEOUT).cmd == "RECEIPT"
    channel = warrentest.connect(endpoints["AMQP"][next(nodes)]).channel()
    inbox = channel.queue_declare("", exclusive=True).method.queue
    channel.queue_bind(inbox, "amq.topic", topic + ".*")
    deliveries = channel.consume(inbox, auto_ack=True, inactivity_timeout=TIMEOUT)

    publishers: dict[str, Callable[[], Any]] = {
        "mqtt": lambda: device.publish(topic + "/mqtt", "mqtt", qos=1, properties=properties(
            PacketTypes.PUBLISH, ContentType="text/plain", UserProperty=("k", "v"))),
        "stomp": lambda: web.send(f"/topic/{topic}.stomp", "stomp", "text/plain", {"k": "v", "persistent": "true"}),
        "amqp": lambda: channel.basic_publish("amq.topic", topic + ".amqp", b"amqp", pika.BasicProperties(
            content_type="text/plain", headers={"k": "v"}, delivery_mode=2)),
    }
    for source, publish in publishers.items():
        publish()
        m, frame, (method, header, body) = device.next(), frames.get(timeout=TIMEOUT), next(deliveries)
        for got in (
            (m.topic.replace("/", "."), m.payload.decode(), m.properties.ContentType, dict(m.properties.UserProperty)["k"], m.qos == 1),
            (frame.headers["destination"].removeprefix("/topic/"), frame.body, frame.headers["content-type"], frame.headers["k"],
             frame.headers["persistent"] == "true"),
            (method.routing_key, body.decode(), header.content_type, header.headers["k"], header.delivery_mode == 2),
        ):
            assert got == (f"{topic}.{source}", source, "text/plain", "v", True), got


warrentest.run([(f"{case.__name__}_{label}", functools.partial(case, version)) for case in (
    every_qos_over_every_transport, a_session_resumes_through_another_node, a_broken_connection_sends_its_will,
    retained_messages_match_wildcards, a_shared_subscription_delivers_each_message_once,
) for label, version in VERSIONS.items()] + [
    (case.__name__, case) for case in (request_and_response, messages_flow_between_all_protocols)
], limit=90)
