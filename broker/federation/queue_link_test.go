package federation

import (
	"reflect"
	"testing"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/wire"
)

func TestAQueueLinkRecordsItsHop(t *testing.T) {
	uri, err := amqpclient.ParseURI("amqp://ann:secret@host")
	if err != nil {
		t.Fatal(err)
	}
	q := queueLink{endpoints: &endpoints{uri: uri, link: &Link{Name: "down", Upstream: Upstream{Queue: "up"}}}}
	hop := func(queue string, visits int64) wire.Table {
		return wire.Table{"uri": "amqp://host", "queue": queue, "redelivered": true, "visit-count": visits}
	}
	first := wire.Table{"x-received-from": []any{hop("up", 1)}, "x-original-exchange": "x", "x-original-routing-key": "k"}
	for name, c := range map[string]struct{ before, after wire.Table }{
		"first hop":        {nil, first},
		"malformed header": {wire.Table{"x-received-from": "text"}, first},
		"second visit": {
			wire.Table{"x-received-from": []any{hop("other", 1), "text", wire.Table{"uri": []byte{1}}, hop("up", 1)}},
			wire.Table{"x-received-from": []any{hop("up", 2), hop("other", 1), "text", wire.Table{"uri": []byte{1}}}},
		},
		"CC": {
			wire.Table{"x-received-from": []any{}, "CC": []any{"a"}},
			wire.Table{"x-received-from": []any{hop("up", 1)}, "x-original-cc": []any{"a"}},
		},
	} {
		m := forward.Message{Exchange: "x", RoutingKey: "k", Redelivered: true}
		if m.Properties, err = (wire.Properties{Headers: c.before, UserID: "ann", AppID: "app"}).Append(nil); err != nil {
			t.Fatal(err)
		}
		if err := q.rewrite(&m); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		p, err := wire.ParseProperties(m.Properties)
		if err != nil || m.Exchange != "" || m.RoutingKey != "down" || p.UserID != "" || p.AppID != "app" || !reflect.DeepEqual(p.Headers, c.after) {
			t.Errorf("%s: exchange %q, key %q, properties %+v, error %v", name, m.Exchange, m.RoutingKey, p, err)
		}
	}
}
