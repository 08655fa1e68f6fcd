package management

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

// keep simulates a queue with messages 1 to n. Message 1 is unacknowledged.
func (w *world) keep(n uint64) {
	w.t.Helper()
	for _, c := range []topology.Command{
		topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "q", Durable: true}},
		topology.DeclareExchange{Exchange: topology.Exchange{VHost: "/", Name: "x", Type: topology.Delayed, Durable: true, Arguments: topology.Arguments{"x-delayed-type": "direct"}}},
	} {
		if _, err := w.top.Apply(c); err != nil {
			w.t.Fatal(err)
		}
	}
	w.browse = func(_ queue.ID, b leader.Browse, filter string) (s leader.BrowsePage, err error) {
		match, err := MatchMessages(filter)
		if err != nil {
			return s, err
		}
		for i := b.After + 1; i <= n; i++ {
			m := queue.Message{RoutingKey: fmt.Sprint("k", i%2), Properties: []byte{0, 0}, Body: fmt.Append(nil, "body ", i)}
			if !match(&m) || (b.Held && i != 1) {
				continue
			}
			if len(s.Messages) == b.Limit {
				s.Next = i - 1
				return s, nil
			}
			s.Messages = append(s.Messages, leader.Browsed{Number: i, Held: i == 1, Item: queue.Item{Seq: i, At: time.UnixMilli(int64(i))}, BodyBytes: len(m.Body), Message: m})
		}
		return s, nil
	}
}

func TestMessagesAreBrowsed(t *testing.T) {
	w := newWorld(t)
	w.keep(9)
	const path = "GET /api/warren/queues/%2F/q/messages"
	w.steps([]step{
		{path + "?limit=2", 200, `{"messages":[{"number":1,"state":"unacknowledged","redelivered":false,"returned":0,"failed":0,"published_at":1,"exchange":"","routing_key":"k1",` +
			`"payload_bytes":6,"properties":[],"payload":"body 1","payload_encoding":"string","requeue_count":0},{"number":2,"state":"ready",`},
		{path + "?limit=2", 200, `"next":2}`},
		{path + "?after=7&routing_key=k0", 200, `"next":null}`},
		{path + "?text=body+7", 200, `{"messages":[{"number":7,`},
		{path + "?after=9", 200, `{"messages":[],"queue_id":"1","next":null}`},
		{path + "?state=unacknowledged", 200, `"payload":"body 1","payload_encoding":"string","requeue_count":0}],"queue_id":"1","next":null}`},
		{path + "?limit=501", 400, "limit must be a whole number from 0 to 500"},
		{path + "?state=ready", 400, "state must be"},
		{path + "?encoding=hex", 400, "Unsupported encoding"},
		{"GET /api/warren/queues/%2F/none/messages", 404, objectNotFound},
		{"GET /api/warren/exchanges/%2F/x/messages?limit=1", 200, `"number":1`},
		{"GET /api/warren/exchanges/%2F/amq.direct/messages", 404, objectNotFound},
	})
}

func TestDelayedMessagesAreCounted(t *testing.T) {
	w := newWorld(t)
	declare := func(c topology.Command) {
		if _, err := w.top.Apply(c); err != nil {
			t.Fatal(err)
		}
	}
	declare(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "other", Durable: true}})
	w.keep(0)
	for _, key := range []string{"a", "b"} { // bound twice, counted once
		declare(topology.Bind{Binding: topology.Binding{VHost: "/", Source: "x", Destination: "q", RoutingKey: key}})
	}
	const counted = `"messages_delayed":7,"messages_delayed_details":{"rate":1}`
	w.steps([]step{{"GET /api/exchanges/%2F/x", 200, counted}, {"GET /api/queues/%2F/q", 200, counted}})
	w.steps([]step{{"GET /api/queues/%2F/q?lengths_age=2&lengths_incr=1", 200, `"messages_delayed_details":{"rate":1,"samples":[{"sample":`}})
	declare(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "between", Durable: true}}) // in this fixture, only queues with odd IDs are led locally, so use up an even ID first
	declare(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "retrying", Durable: true, Arguments: topology.Arguments{"x-delayed-retry-type": "all", "x-delayed-retry-min": int64(9)}}})
	w.steps([]step{{"GET /api/queues/%2F/retrying", 200, `"messages_delayed":3,"messages_delayed_details":{"rate":0}`}})
	for _, path := range []string{"exchanges/%2F/amq.direct", "queues/%2F/other"} {
		if _, body := w.do("GET /api/" + path); strings.Contains(body, "messages_delayed") {
			t.Errorf("%s: nothing is delayed for it: %s", path, body)
		}
	}
}

func TestDeleteMoveAndRequeueMessages(t *testing.T) {
	w := newWorld(t)
	w.keep(2000)
	const path = "POST /api/warren/queues/%2F/q/messages/"
	for _, c := range []struct {
		request, want string
		o             leader.Operation
	}{
		{path + `delete {"numbers":[3,4]}`, `{"done":2,"held":1,"failed":0,"next":null,"unacknowledged":1}`, leader.Operation{Numbers: []uint64{3, 4}}},
		{path + `delete {"numbers":[3],"state":"dead_lettered"}`, `"done":1`, leader.Operation{Numbers: []uint64{3}, Letters: true}},
		{path + `move {"numbers":[3],"to":{"queue":"p"}}`, `"done":1`, leader.Operation{Numbers: []uint64{3}, To: &leader.Destination{Queue: "p"}}},
		{path + `move {"numbers":[3],"to":{"exchange":"x","routing_key":""}}`, `"done":1`, leader.Operation{Numbers: []uint64{3}, To: &leader.Destination{Exchange: "x", HasKey: true}}},
		{path + `requeue {"numbers":[3]}`, `"done":1`, leader.Operation{Numbers: []uint64{3}, To: &leader.Destination{Back: true}}},
		{path + `requeue {"numbers":[3],"state":"dead_lettered"}`, `"done":1`, leader.Operation{Numbers: []uint64{3}, Letters: true, To: &leader.Destination{Queue: "q"}}},
		{`POST /api/warren/exchanges/%2F/x/messages/requeue {"numbers":[3]}`, `"done":1`, leader.Operation{Numbers: []uint64{3}, To: &leader.Destination{}}},
		{path + `delete {"filter":{"routing_key":"k1"},"limit":3}`, `"next":8`, leader.Operation{Numbers: []uint64{3, 5, 7}}},
		{path + `delete {"filter":{"text":"body 1999"}}`, `"next":null`, leader.Operation{Numbers: []uint64{1999}}},
	} {
		w.operated = nil
		w.steps([]step{{c.request, 200, c.want}})
		if len(w.operated) != 1 || !reflect.DeepEqual(w.operated[0], c.o) {
			t.Errorf("%s: %+v", c.request, w.operated)
		}
	}
	w.operated = nil
	w.steps([]step{
		{path + `delete {}`, 400, "either numbers or filter"},
		{path + `delete {"numbers":[1],"filter":{}}`, 400, "either numbers or filter"},
		{path + `delete {"numbers":["one"]}`, 400, "numbers must contain only positive integers"},
		{path + `move {"numbers":[1]}`, 400, `must be an object with either \"queue\" or \"exchange\"`},
		{path + `move {"numbers":[1],"to":{"queue":"q","exchange":"x"}}`, 400, `must be an object with either \"queue\" or \"exchange\"`},
	})
	if w.operated != nil {
		t.Errorf("%+v", w.operated)
	}
}

func TestMoveChecksPublishPermissionOnTheDestination(t *testing.T) {
	w := newWorld(t)
	w.keep(3)
	w.addUser("m", "management", "/")
	w.topics = []auth.TopicPermission{{User: "m", VHost: "/", Exchange: "confined", Write: "^a"}}
	for _, x := range []topology.Exchange{{Name: "inner", Type: topology.Fanout, Internal: true}, {Name: "confined", Type: topology.Topic}, {Name: "free", Type: topology.Topic}} {
		x.VHost = "/"
		if _, err := w.top.Apply(topology.DeclareExchange{Exchange: x}); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		to   string
		code int
		text string
	}{
		{`"exchange":"inner"`, 401, "cannot publish to internal exchange 'inner'"},
		{`"exchange":"confined","routing_key":"a.b"`, 200, `"done":1`},
		{`"exchange":"confined","routing_key":"b.a"`, 401, "write access to topic 'b.a'"},
		{`"exchange":"confined"`, 401, "to.routing_key is required"},
		{`"exchange":"free"`, 200, `"done":1`},
	} {
		w.operated = nil
		got := w.as("m", `POST /api/warren/queues/%2F/q/messages/move {"numbers":[3],"to":{`+c.to+`}}`)
		if got.Code != c.code || !strings.Contains(got.Body.String(), c.text) || (w.operated != nil) != (c.code == 200) {
			t.Errorf("to %s: %d %s, %v", c.to, got.Code, got.Body, w.operated)
		}
	}
}

func TestBrowsingRequiresReadPermission(t *testing.T) {
	w := newWorld(t)
	w.keep(1)
	w.addUser("m", "management", "/")
	w.permissions[0].Read, w.permissions[0].Write = "^$", "^$"
	for _, request := range []string{"GET /api/warren/queues/%2F/q/messages", "GET /api/warren/exchanges/%2F/x/messages"} {
		if got := w.as("m", request); got.Code != 401 {
			t.Errorf("%s: %d %s", request, got.Code, got.Body)
		}
	}
}

func TestMovingMessagesRequiresWritePermission(t *testing.T) {
	w := newWorld(t)
	w.keep(3)
	w.addUser("m", "management", "/")
	w.permissions[0].Write = "^$"
	for _, request := range []string{
		`queues/%2F/q/messages/move {"numbers":[3],"to":{"queue":"p"}}`,
		`queues/%2F/q/messages/requeue {"numbers":[3]}`,
		`queues/%2F/q/messages/requeue {"numbers":[3],"state":"dead_lettered"}`,
		`exchanges/%2F/x/messages/requeue {"numbers":[3]}`,
	} {
		if got := w.as("m", "POST /api/warren/"+request); got.Code != 401 || w.operated != nil {
			t.Errorf("%s: %d %s, %v", request, got.Code, got.Body, w.operated)
		}
		w.operated = nil
	}
}

func TestFilters(t *testing.T) {
	properties, err := wire.Properties{Headers: wire.Table{"n": int32(5), "s": "a=b"}}.Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	m := &queue.Message{RoutingKey: "k", Properties: properties, Body: []byte("some text")}
	for filter, want := range map[string]bool{
		"": true, "routing_key=k": true, "routing_key=kk": false, "text=e+t": true, "text=x+t": false, "header=n": true, "header=none": false,
		"header=n%3D5": true, "header=n%3D6": false, "header=s%3Da%3Db": true, "header=n&text=none": false,
	} {
		match, err := MatchMessages(filter)
		if err != nil || match(m) != want {
			t.Errorf("%q: %v, want %v", filter, !want, want)
		}
	}
	if _, err := MatchMessages("color=red"); err == nil {
		t.Error("an unknown filter was accepted")
	}
}
