package main

import (
	"cmp"
	"crypto/rand"
	"crypto/tls"
	"strconv"
	"time"
)

// tester opens the connections of one case.
type tester struct {
	endpoints
	tls     *tls.Config
	library func(options) (c client, resumed bool)
	dialed  int
}

type connection struct {
	client
	inbox   chan message
	resumed bool
}

func name() string { return rand.Text()[:16] }

// connect connects to the next node over "tcp", "tls" or "websocket".
func (t *tester) connect(transport string, o options) connection {
	t.dialed++
	node := t.dialed % len(t.MQTT)
	o.url = map[string]string{"tcp": "tcp://" + t.MQTT[node], "tls": "tls://" + t.TLS, "websocket": t.WebSocket[node]}[transport]
	o.id, o.tls, o.inbox = cmp.Or(o.id, name()), t.tls, cmp.Or(o.inbox, make(chan message, 100))
	c, resumed := t.library(o)
	return connection{c, o.inbox, resumed}
}

func (c connection) next() message {
	select {
	case m := <-c.inbox:
		return m
	case <-time.After(timeout):
		panic("no message arrived")
	}
}

// series returns 25 messages, which is more than the server sends to one subscriber without acknowledgements.
func series(topic string, qos byte) (all []message) {
	for i := range 25 {
		all = append(all, message{topic: topic, payload: strconv.Itoa(i), qos: qos})
	}
	return all
}

func (c connection) publishAll(all []message) {
	for _, m := range all {
		c.publish(m)
	}
}

func (c connection) expect(all ...message) {
	for _, m := range all {
		equal(c.next(), m)
	}
}

var cases = map[string]func(*tester){
	"every_qos_over_every_transport": func(t *tester) {
		for _, transport := range []string{"tcp", "tls", "websocket"} {
			subscriber, publisher := t.connect(transport, options{}), t.connect(transport, options{})
			for qos := range byte(3) {
				topic := name()
				subscriber.subscribe(topic+"/#", qos)
				publisher.publishAll(series(topic, qos))
				subscriber.expect(series(topic, qos)...)
			}
		}
	},
	"a_session_resumes_through_another_node": func(t *tester) {
		topic, session := name(), options{id: name(), persistent: true}
		publisher, first := t.connect("tcp", options{}), t.connect("tcp", session)
		equal(first.resumed, false)
		first.subscribe(topic, 2)
		first.disconnect()
		publisher.publishAll(series(topic, 2))
		t.connect("websocket", session).expect(series(topic, 2)...)
	},
	"a_takeover_sends_the_will": func(t *tester) {
		topic, id, watcher := name(), name(), t.connect("tcp", options{})
		watcher.subscribe(topic+"/+", 1)
		t.connect("tcp", options{will: topic + "/polite"}).disconnect()
		t.connect("tcp", options{id: id, will: topic + "/replaced"})
		t.connect("tcp", options{id: id})
		watcher.expect(message{topic: topic + "/replaced", payload: "gone", qos: 1})
	},
	"retained_messages_match_wildcards": func(t *tester) {
		topic, subscriber := name(), t.connect("tcp", options{})
		m := message{topic: topic + "/v1.0/state", payload: "on", qos: 2, retain: true}
		t.connect("tcp", options{}).publish(m)
		subscriber.subscribe(topic+"/+/state", 2)
		subscriber.expect(m)
	},
	"a_shared_subscription_delivers_each_message_once": func(t *tester) {
		topic, first := name(), t.connect("tcp", options{})
		first.subscribe("$share/workers/"+topic, 1)
		t.connect("tcp", options{inbox: first.inbox}).subscribe("$share/workers/"+topic, 1)
		all, got := series(topic, 1), map[message]int{}
		t.connect("tcp", options{}).publishAll(all)
		for range all {
			got[first.next()]++
		}
		for _, m := range all {
			equal(got[m], 1)
		}
	},
}
