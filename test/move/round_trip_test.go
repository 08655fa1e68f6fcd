//go:build long

package move

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/roundtrip"
)

var (
	roundTrips     = flag.Uint64("round-trips", 30, "how many random states to migrate")
	firstRoundTrip = flag.Uint64("from", 1, "the seed of the first random state")
)

// Inspecting a broker's state consumes its messages, so each state is built twice in RabbitMQ: once as the reference, and
// once as the migration's source.
func TestRandomStatesSurviveMigration(t *testing.T) {
	rabbit, warren := RabbitMQ(t, roundtrip.RabbitMQPlugins()...), Warren(t, cluster.Options{Protocols: true})
	for seed := *firstRoundTrip; seed < *firstRoundTrip+*roundTrips; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			m := &migration{t: t, rabbit: rabbit.For(t), warren: warren.For(t), vhost: fmt.Sprint("seed", seed), state: filepath.Join(t.TempDir(), "state")}
			state, reference := roundtrip.Draw(seed, roundtrip.RabbitMQFeatures), roundTripBroker(rabbit, m.vhost+"-reference")
			migrated := state.Build(t, roundTripBroker(rabbit, m.vhost))
			migrated.Disconnect()
			original := state.Build(t, reference)
			original.Disconnect()
			want := original.Observe(t, reference)
			report := m.finishWithAnyResult()
			got := migrated.Observe(t, roundTripBroker(warren, m.vhost))
			announced := announcements{report, m.vhost, got, want}
			announced.normalize()
			for _, d := range roundtrip.Compare(got, want) {
				if !announced.cover(d) {
					t.Error(d)
				} else if d.ID == "" {
					t.Log("named in the report:", d)
				}
			}
			if t.Failed() {
				t.Logf("%vreport: %+v", state, report)
			}
		})
	}
}

func roundTripBroker(b *Broker, vhost string) roundtrip.Broker {
	n := b.Nodes[0]
	return roundtrip.Broker{VHost: vhost, AMQP: n.AMQP, MQTT: n.MQTT, HTTP: n.HTTP, Quiet: 500 * time.Millisecond,
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		}}
}

// finishWithAnyResult runs the migration to completion. The migration may fail, but its exit code must agree with its report.
func (m *migration) finishWithAnyResult() (report migrationReport) {
	var stderr bytes.Buffer
	cmd := m.command()
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if json.Unmarshal(out, &report) != nil || report.Comparison.OK() != (err == nil) {
		m.t.Fatalf("migrate ended with %v\n%s\n%s", err, out, &stderr)
	}
	return report
}
