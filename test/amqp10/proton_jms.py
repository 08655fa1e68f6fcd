"""The JMS features that open-source RabbitMQ lacks. Proton sends what Qpid JMS sends for each."""
import time

from proton import Array, Data, Described, Link, Message, Terminus, UNDESCRIBED, symbol, ulong
from proton.handlers import TransactionHandler
from proton.utils import LinkDetached

from proton_client import PREFIX, Configure, bodies, connect, drain, link_name, main, publish, receiver

QUEUE, OTHER, TOPIC = PREFIX + "q", PREFIX + "other", PREFIX + "topic"


def same(got, want):
    assert got == want, f"got {got!r}, want {want!r}"


def terminus(link):
    return link.source if link.is_receiver else link.target


def capabilities(*names):
    return Configure(lambda link: terminus(link).capabilities.put_object(Array(UNDESCRIBED, Data.SYMBOL, *map(symbol, names))))


def source_filter(name, code, value):
    return Configure(lambda link: link.source.filter.put_dict({symbol(name): Described(ulong(code), value)}))


def selector(text):
    return source_filter("jms-selector", 0x468C00000004, text)


def browse(link):
    link.source.distribution_mode = Terminus.DIST_MODE_COPY
    link.snd_settle_mode = Link.SND_SETTLED


def keep(link):
    link.source.durability = Terminus.DELIVERIES
    link.source.expiry_policy = Terminus.EXPIRE_NEVER
    link.source.distribution_mode = Terminus.DIST_MODE_COPY


AS_QUEUE, AS_TOPIC = [capabilities("queue")], [capabilities("topic")]
BROWSER, DURABLE = AS_QUEUE + [Configure(browse)], AS_TOPIC + [Configure(keep)]
NO_LOCAL = source_filter("no-local", 0x468C00000003, "NoLocalFilter{}")


def colored(color, **fields):
    return Message(body=color, properties={"color": color}, durable=True, **fields)


def take(r, count):
    """Waits for count messages and accepts them."""
    messages = [r.receive() for _ in range(count)]
    for _ in messages:
        r.accept()
    return bodies(messages)


def refusal(attach):
    try:
        attach()
    except LinkDetached as e:
        return e.condition
    raise AssertionError("the link attached")


def case_capabilities():
    offered = {str(c) for c in connect().conn.remote_offered_capabilities}
    same({"ANONYMOUS-RELAY", "DELAYED_DELIVERY", "SHARED-SUBS"} - offered, set())


def case_selector():
    publish(QUEUE, colored("red"), colored("green", priority=8), colored("blue", correlation_id="c"), colored("gray"), options=AS_QUEUE)
    for text, want in ("color like 'r%'", "red"), ("JMSPriority BETWEEN 7 AND 9", "green"), ("JMSCorrelationID = 'c'", "blue"):
        r = receiver(QUEUE, AS_QUEUE + [selector(text)])
        same(bodies(drain(r)), [want])
        r.close()
    same(bodies(drain(receiver(QUEUE, AS_QUEUE))), ["gray"])
    same(refusal(lambda: receiver(QUEUE, AS_QUEUE + [selector("color =")])), "amqp:invalid-field")


def case_browser():
    publish(QUEUE, colored("red"), colored("blue"), options=AS_QUEUE)
    same(bodies(drain(receiver(QUEUE, BROWSER))), ["red", "blue"])
    same(bodies(drain(receiver(QUEUE, BROWSER + [selector("color = 'blue'")]))), ["blue"])
    same([(m.body, m.first_acquirer, m.delivery_count) for m in drain(receiver(QUEUE, AS_QUEUE))], [("red", True, 0), ("blue", True, 0)])


class Transactions(TransactionHandler):
    """Runs local transactions on a connection, one at a time."""

    def __init__(self, connection):
        self.connection, self.events = connection, []

    def on_transaction_declared(self, event):
        self.events.append("declared")

    def on_transaction_committed(self, event):
        self.events.append("committed")

    def on_transaction_aborted(self, event):
        self.events.append("aborted")

    def on_transaction_declare_failed(self, event):
        self.events.append(event.delivery.remote.condition)

    on_transaction_commit_failed = on_transaction_declare_failed

    def expect(self, event):
        self.connection.wait(lambda: self.events)
        same(self.events.pop(), event)

    def declare(self):
        transaction = self.connection.container.declare_transaction(self.connection.conn, handler=self)
        self.expect("declared")
        return transaction

    def send(self, transaction, sender, body):
        self.connection.wait(lambda: sender.link.credit)
        delivery = transaction.send(sender.link, Message(body=body, durable=True))
        self.connection.wait(lambda: delivery.settled)


def case_transactional_send():
    connection = connect()
    sender, r = connection.create_sender(QUEUE, options=AS_QUEUE), receiver(QUEUE, AS_QUEUE)
    transactions = Transactions(connection)
    t = transactions.declare()
    transactions.send(t, sender, "rolled back")
    t.abort()
    transactions.expect("aborted")
    t = transactions.declare()
    transactions.send(t, sender, "first")
    transactions.send(t, sender, "second")
    same(drain(r), [])
    t.commit()
    transactions.expect("committed")
    same(bodies(drain(r)), ["first", "second"])
    transactions.send(transactions.declare(), sender, "never discharged")
    connection.close()
    same(drain(r), [])


def case_transactional_receive():
    publish(QUEUE, "order", options=AS_QUEUE)
    invoices = receiver(OTHER, AS_QUEUE)
    for commit in False, True:
        connection = connect()
        r, sender = receiver(QUEUE, AS_QUEUE, connection), connection.create_sender(OTHER, options=AS_QUEUE)
        transactions = Transactions(connection)
        t = transactions.declare()
        same(r.receive().body, "order")
        t.accept(r.fetcher.unsettled.popleft())
        transactions.send(t, sender, "invoice")
        t.discharge(failed=not commit)
        transactions.expect("committed" if commit else "aborted")
        connection.close()
        same(bodies(drain(invoices)), ["invoice"] if commit else [])
    same(drain(receiver(QUEUE, AS_QUEUE)), [])


def case_delay():
    r, due = receiver(QUEUE, AS_QUEUE), time.time() + 2
    delayed = {symbol("x-opt-delivery-time"): int(due * 1000)}
    next_day = {symbol("x-opt-delivery-time"): int(due * 1000) + 86_400_000}
    publish(QUEUE, colored("next day", annotations=next_day), colored("delayed", annotations=delayed), options=AS_QUEUE)
    same(take(r, 1), ["delayed"])
    assert time.time() >= due - 0.001, "delivered early"
    same(drain(r), [])


def case_topic():
    everything, blue = receiver(TOPIC, AS_TOPIC), receiver(TOPIC, AS_TOPIC + [selector("color = 'blue'")])
    publish(TOPIC, colored("red"), colored("blue"), options=AS_TOPIC)
    same(take(everything, 2), ["red", "blue"])
    same(take(blue, 1), ["blue"])
    publish(PREFIX + "no-subscribers", "accepted anyway", options=AS_TOPIC)


def case_no_local():
    connection = connect()
    r = receiver(TOPIC, AS_TOPIC + [NO_LOCAL], connection)
    connection.create_sender(TOPIC, options=AS_TOPIC).send(colored("own"))
    publish(TOPIC, "other", options=AS_TOPIC)
    same(bodies(drain(r)), ["other"])


def look_up(connection, name):
    """Attaches without a source, which is how Qpid JMS finds a subscription in order to delete it."""
    no_source = Configure(lambda link: setattr(link.source, "type", Terminus.UNSPECIFIED))
    return receiver(None, no_source, connection, name)


def case_durable_subscription():
    connection = connect(PREFIX + "client")
    receiver(TOPIC, DURABLE, connection, "subscription")
    connection.close()
    publish(TOPIC, "while offline", options=AS_TOPIC)
    connection = connect(PREFIX + "client")
    same(take(receiver(TOPIC, DURABLE, connection, "subscription"), 1), ["while offline"])
    connection.close()
    connection = connect(PREFIX + "client")
    look_up(connection, "subscription").close()
    publish(TOPIC, "after unsubscribing", options=AS_TOPIC)
    same(drain(receiver(TOPIC, DURABLE, connection, "subscription")), [])
    same(refusal(lambda: look_up(connection, link_name())), "amqp:not-found")


def shared(options, *names):
    members = [receiver(TOPIC, [capabilities("topic", "shared", "global")] + options, name=PREFIX + name) for name in names]
    publish(TOPIC, "1", "2", "3", options=AS_TOPIC)
    same([bodies(drain(members[0], 1)), bodies(drain(members[1])), drain(members[0])], [["1"], ["2", "3"], []])


def case_shared_subscription():
    shared([], "subscription|global-volatile1", "subscription|global-volatile2")


def case_shared_durable_subscription():
    shared([Configure(keep)], "subscription|global", "subscription|global2")


main(case_capabilities, case_selector, case_browser, case_transactional_send, case_transactional_receive, case_delay, case_topic,
     case_no_local, case_durable_subscription, case_shared_subscription, case_shared_durable_subscription)
