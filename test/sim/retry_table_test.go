//go:build system

package sim

import (
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/test/chaos/workload"
	mc "github.com/warrenmq/warren/test/mqttclient"
	"github.com/warrenmq/warren/test/stompclient"
)

const retryDelay = 400 * time.Millisecond

// requeueClass says in which queues a requeue counts as a failed delivery.
type requeueClass int

const (
	neverCounts requeueClass = iota
	countsInClassic
	alwaysCounts
)

// retrySetting is a row of the table. Either it works, and the functions say which requeues wait or drop the message, or the broker says
// that it does not work, in a text that contains complaint.
type retrySetting struct {
	name         string
	keys         map[string]any
	waits, drops func(class requeueClass, counts bool) bool
	complaint    string
}

func retrySettings() []retrySetting {
	const kind, least, most = "delayed-retry-type", "delayed-retry-min", "delayed-retry-max"
	ms := retryDelay.Milliseconds()
	always := func(requeueClass, bool) bool { return true }
	counted := func(_ requeueClass, counts bool) bool { return counts }
	return []retrySetting{
		{name: "all", keys: map[string]any{kind: "all", least: ms}, waits: always},
		{name: "failed", keys: map[string]any{kind: "failed", least: ms, "delayed-retry-multiplier": int64(2)}, waits: counted},
		{name: "returned", keys: map[string]any{kind: "returned", least: ms}, waits: func(class requeueClass, _ bool) bool { return class != alwaysCounts }},
		{name: "limit", keys: map[string]any{kind: "all", least: ms, "delivery-limit": int64(0)}, waits: always, drops: counted},
		{name: "no-type", keys: map[string]any{least: ms, "delayed-retry-multiplier": int64(2)}, complaint: kind},
		{name: "no-delay", keys: map[string]any{kind: "all"}, complaint: least},
		{name: "min-above-max", keys: map[string]any{kind: "all", least: ms, most: ms / 2}, complaint: most},
	}
}

// requeueWay takes the only message of a queue and returns it.
type requeueWay struct {
	name     string
	class    requeueClass
	ownerCan bool // it uses the connection that declared the queue, so it also works for an exclusive queue
	run      func(*retryCell)
}

func requeueWays() []requeueWay {
	outcome := func(state wire10.DeliveryState) func(*retryCell) {
		return func(r *retryCell) { r.settle10(state) }
	}
	overHTTP := func(mode string) func(*retryCell) {
		return func(r *retryCell) {
			rec := r.c.Machines[0].request(http.MethodPost, "/api/queues/%2F/"+r.queue+"/get", `{"ackmode":"`+mode+`","count":1,"encoding":"auto"}`)
			if !strings.Contains(rec.Body.String(), `"payload":"m"`) {
				r.t.Fatalf("%s: %d %s", r.queue, rec.Code, rec.Body)
			}
		}
	}
	return []requeueWay{
		{"basic.nack", countsInClassic, true, func(r *retryCell) { r.must(r.owner.Send(&wire.BasicNack{DeliveryTag: r.take(r.owner), Requeue: true})) }},
		{"basic.reject", alwaysCounts, true, func(r *retryCell) {
			r.must(r.owner.Send(&wire.BasicReject{DeliveryTag: r.take(r.owner), Requeue: true}))
		}},
		{"basic.recover", countsInClassic, true, func(r *retryCell) {
			r.take(r.owner)
			r.owner.Must(&wire.BasicRecover{Requeue: true})
		}},
		{"basic.nack in a transaction", countsInClassic, true, func(r *retryCell) {
			r.owner.Must(&wire.TxSelect{})
			r.must(r.owner.Send(&wire.BasicNack{DeliveryTag: r.take(r.owner), Requeue: true}))
			r.owner.Must(&wire.TxCommit{}, &wire.ChannelClose{ReplyCode: 200}, &wire.ChannelOpen{})
		}},
		{"closed channel", alwaysCounts, true, func(r *retryCell) {
			r.take(r.owner)
			r.owner.Must(&wire.ChannelClose{ReplyCode: 200}, &wire.ChannelOpen{})
		}},
		{"lost connection", alwaysCounts, false, func(r *retryCell) {
			s := r.c.Connect("worker", r.c.Machines[0])
			r.take(s)
			s.Abort()
		}},
		{"released", neverCounts, false, outcome(wire10.Released{})},
		{"modified", neverCounts, false, outcome(wire10.Modified{})},
		{"modified with delivery-failed", alwaysCounts, false, outcome(wire10.Modified{DeliveryFailed: true})},
		{"STOMP NACK", countsInClassic, false, (*retryCell).nackOverSTOMP},
		{"ack_requeue_true", neverCounts, false, overHTTP("ack_requeue_true")},
		{"reject_requeue_true", alwaysCounts, false, overHTTP("reject_requeue_true")},
	}
}

// A retry setting works, or the broker says that it does not: for each queue type, each source of settings and each way to requeue.
func TestRetrySettingsWorkOrSayThatTheyDoNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(t, *seed, 1)
		defer c.finish(t)
		c.protocols = []string{workload.MQTT, workload.STOMP}
		c.Start()
		if !c.AwaitReady(time.Minute) {
			return
		}
		time.Sleep(5 * time.Second) // wait until all queue groups exist
		for _, setting := range retrySettings() {
			for _, queueType := range []string{"classic", "transient", "exclusive", "quorum", "stream", "mqtt"} {
				for _, source := range []string{"arguments", "policies", "operator-policies"} {
					if queueType == "mqtt" && source == "arguments" {
						continue // an MQTT client cannot pass arguments
					}
					r := &retryCell{t: t, c: c, retrySetting: setting, queueType: queueType, source: source, owner: c.Connect("owner", c.Machines[0])}
					r.run()
					r.owner.Abort()
				}
			}
		}
	})
}

// retryCell is one setting from one source on one type of queue.
type retryCell struct {
	retrySetting
	t                 *testing.T
	c                 *Cluster
	owner             *Script
	queueType, source string
	id, queue         string
}

func (r *retryCell) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatalf("%s: %v", r.queue, err)
	}
}

func (r *retryCell) run() {
	r.id = r.name + "." + r.queueType + "." + r.source
	if r.queue = r.id; r.queueType == "mqtt" {
		r.queue = "mqtt-subscription-" + r.id + "qos1"
	}
	said := r.configure()
	switch {
	case r.queueType == "stream":
		if !strings.Contains(said, "stream") && (r.complaint == "" || !strings.Contains(said, r.complaint)) {
			r.t.Errorf("%s: the broker said %q, want a complaint about streams", r.id, said)
		}
	case r.complaint != "" || said != "":
		if r.complaint == "" || !strings.Contains(said, r.complaint) {
			r.t.Errorf("%s: the broker said %q, want %q", r.id, said, r.complaint)
		}
	case r.queueType == "mqtt":
		r.check(requeueWay{"MQTT disconnect", countsInClassic, false, (*retryCell).disconnectMQTT}, r.resumeMQTT)
	default:
		for _, way := range requeueWays() {
			if way.ownerCan || r.queueType != "exclusive" {
				r.check(way, r.poll)
			}
		}
	}
}

// configure creates the queue with the setting, and returns the refusal or the warnings.
func (r *retryCell) configure() (said string) {
	args := wire.Table{"x-queue-type": "classic"}
	if r.queueType == "quorum" || r.queueType == "stream" {
		args["x-queue-type"] = r.queueType
	}
	if r.source == "arguments" {
		for key, v := range r.keys {
			args["x-"+key] = v
		}
	}
	if r.queueType == "mqtt" {
		k := r.connectMQTT()
		r.must(k.Send(mc.Subscribe("topic", 1)))
		_, err := k.Next()
		r.must(err)
		k.Close()
	} else if _, err := r.owner.Call(&wire.QueueDeclare{
		Queue: r.queue, Durable: r.queueType != "transient" && r.queueType != "exclusive", Exclusive: r.queueType == "exclusive", Arguments: args,
	}); err != nil {
		return err.Error()
	}
	if r.source == "arguments" {
		for line := range strings.Lines(r.c.log.String()) {
			if strings.Contains(line, "arguments accepted with a warning") && strings.Contains(line, r.queue) {
				if r.queueType != "transient" && r.queueType != "exclusive" {
					r.t.Errorf("%s: want a refusal, not only this warning: %s", r.id, line)
				}
				_, said, _ = strings.Cut(line, "reason")
			}
		}
		return said
	}
	if _, limits := r.keys["delivery-limit"]; !limits {
		return r.setPolicy(r.keys)
	}
	if said := r.setPolicy(r.keys); !strings.Contains(said, "include-classic-queues") || (args["x-queue-type"] != "quorum") != strings.Contains(said, `\"`+r.queue) {
		r.t.Errorf("%s: the broker said %q, want the skipped queues and the remedy", r.id, said)
	}
	keys := maps.Clone(r.keys)
	keys["include-classic-queues"] = true
	return r.setPolicy(keys)
}

func (r *retryCell) setPolicy(keys map[string]any) (said string) {
	body, err := json.Marshal(map[string]any{"pattern": "^" + r.queue + "$", "apply-to": "queues", "definition": keys})
	r.must(err)
	rec := r.c.Machines[0].request(http.MethodPut, "/api/"+r.source+"/%2F/p", string(body))
	return strings.Join(rec.Header().Values("Warning"), "\n") + rec.Body.String()
}

// check requeues a new message. The function redelivered reports whether the message is available within the given time, and removes it.
func (r *retryCell) check(way requeueWay, redelivered func(within time.Duration) bool) {
	r.owner.PublishTo(r.queue, "m")
	time.Sleep(retryDelay / 4)
	way.run(r)
	got, want := "is dropped", "returns at once"
	if redelivered(retryDelay / 2) {
		got = "returns at once"
	} else if redelivered(retryDelay) {
		got = "waits"
	}
	counts := way.class == alwaysCounts || (way.class == countsInClassic && r.queueType != "quorum")
	if r.drops != nil && r.drops(way.class, counts) {
		want = "is dropped"
	} else if r.waits(way.class, counts) {
		want = "waits"
	}
	if got != want {
		r.t.Errorf("%s: after %s, the message %s; want: it %s", r.id, way.name, got, want)
	}
}

func (r *retryCell) poll(within time.Duration) bool {
	time.Sleep(within)
	m, err := r.owner.Call(&wire.BasicGet{Queue: r.queue, NoAck: true})
	r.must(err)
	_, ok := m.(*wire.BasicGetOk)
	return ok
}

func (r *retryCell) take(s *Script) (tag uint64) {
	m, err := s.Call(&wire.BasicGet{Queue: r.queue})
	got, ok := m.(*wire.BasicGetOk)
	if !ok {
		r.t.Fatalf("%s: basic.get returned %v (%v)", r.queue, m, err)
	}
	return got.DeliveryTag
}

func (r *retryCell) dial(port string) net.Conn {
	nc, err := r.c.network.Dialer("worker")(r.t.Context(), r.c.Machines[0].host+port)
	r.must(err)
	return nc
}

func (r *retryCell) settle10(state wire10.DeliveryState) {
	k, _ := receiver10(r.t, r.c, 0, queueSource10(r.queue), wire10.SenderUnsettled)
	k.Credit(0, 0, 1)
	id := k.ExpectBodies("m").DeliveryID.Value
	k.Settle(id, id, state)
	k.Send(0, &wire10.Close{})
}

func (r *retryCell) nackOverSTOMP() {
	k := stompclient.New(r.dial(":" + workload.STOMPPort))
	defer k.Close()
	_, err := k.Connect("login:guest", "passcode:guest")
	r.must(err)
	r.must(k.Send("SUBSCRIBE", nil, "destination:/amq/queue/"+r.queue, "id:1", "ack:client-individual"))
	m, err := k.Expect("MESSAGE")
	r.must(err)
	r.must(k.Send("UNSUBSCRIBE", nil, "id:1"))
	r.must(k.Send("NACK", nil, "id:"+m.Header("ack"), "receipt:1"))
	_, err = k.Expect("RECEIPT")
	r.must(err)
}

func (r *retryCell) connectMQTT() *mc.Client {
	k := mc.New(r.dial(mqttPort), packet.V311)
	_, err := k.Connect(mc.Persistent(r.id))
	r.must(err)
	return k
}

func (r *retryCell) disconnectMQTT() {
	k := r.connectMQTT()
	defer k.Close()
	if p, err := k.Next(); err != nil || p.Type != packet.PUBLISH {
		r.must(fmt.Errorf("got %v (%v), want the message", p, err))
	}
}

func (r *retryCell) resumeMQTT(within time.Duration) bool {
	time.Sleep(retryDelay / 8) // a connection that took the session over would not count as a failure
	k := r.connectMQTT()
	defer k.Close()
	r.must(k.SetReadDeadline(time.Now().Add(within)))
	p, err := k.Next()
	return err == nil && p.Type == packet.PUBLISH
}
