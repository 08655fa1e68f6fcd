package shovel

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
)

func TestALongKeyFromAnAMQP10SourceIsShortenedAndKeptInItsHeader(t *testing.T) {
	key := strings.Repeat("k", 300)
	m, err := rewritten(t, keys{"dest-protocol": nil, "dest-address": nil},
		annotations("x-exchange", "x", "x-routing-key", key, wire.FullKeyHeader, key), section(wire10.CodeData, []byte("body")))
	if err != nil || m.RoutingKey != key[:255] || !strings.Contains(string(m.Properties), key) {
		t.Errorf("got %+v, %v", m, err)
	}
}
