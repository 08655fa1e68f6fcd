package federation

import (
	"errors"
	"reflect"
	"testing"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

// If the link's internal exchange on the upstream is a plain fanout, it filters out nothing, so the link itself must stop loops.
func TestAnExchangeLinkRecordsItsHopAndSkipsLoops(t *testing.T) {
	uri, err := amqpclient.ParseURI("amqp://ann:secret@up/v")
	if err != nil {
		t.Fatal(err)
	}
	hop := func(cluster string) any { return wire.Table{"cluster-name": cluster, "vhost": "/"} }
	for _, test := range []struct {
		earlier []any
		trust   bool
		skipped bool
	}{
		{}, {trust: true}, {earlier: []any{hop("far")}},
		{earlier: []any{hop("down")}, skipped: true}, {earlier: []any{hop("far"), hop("farther")}, skipped: true},
	} {
		x := exchangeLink{endpoints: &endpoints{uri: uri, upstreamCluster: "up", upstreamVHost: "v", localCluster: "down",
			link: &Link{VHost: "/", Name: "x", Upstream: Upstream{MaxHops: 2, TrustUserID: test.trust}}}}
		m := forward.Message{Exchange: "source", RoutingKey: "key", Redelivered: true}
		if m.Properties, err = (wire.Properties{UserID: "ann", Headers: wire.Table{topology.ReceivedFrom: test.earlier}}).Append(nil); err != nil {
			t.Fatal(err)
		}
		if err := x.rewrite(&m); test.skipped || err != nil {
			if !test.skipped || !errors.Is(err, forward.ErrSkip) {
				t.Errorf("%+v: %v", test, err)
			}
			continue
		}
		own := wire.Table{"uri": "amqp://up/v", "exchange": "x", "redelivered": true, "cluster-name": "up", "vhost": "v"}
		got, err := wire.ParseProperties(m.Properties)
		if err != nil || m.Exchange != "x" || m.RoutingKey != "key" || (got.UserID == "ann") != test.trust ||
			!reflect.DeepEqual(got.Headers[topology.ReceivedFrom], append([]any{own}, test.earlier...)) {
			t.Errorf("%+v: published to %q with %+v, error %v", test, m.Exchange, got, err)
		}
	}
}
