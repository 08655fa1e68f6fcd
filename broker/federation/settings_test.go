package federation

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/topology"
)

// TestEveryRabbitMQKeyIsAccepted follows RabbitMQ's validation table, which upstreams and the members of a set share.
func TestEveryRabbitMQKeyIsAccepted(t *testing.T) {
	for _, c := range []struct {
		keys      string
		change    func(*Upstream)
		warning   string
		newSyntax bool
	}{
		{`"exchange":"","queue":""`, func(*Upstream) {}, "", false},
		{`"queue":" q"`, func(u *Upstream) { u.Queue = " q" }, "part of the name", false},
		{`"consumer-tag":""`, func(u *Upstream) { u.ConsumerTag = "" }, "", false},
		{`"prefetch-count":0`, func(u *Upstream) { u.Prefetch = 0 }, "", false},
		{`"prefetch-count":42.0`, func(u *Upstream) { u.Prefetch = 42 }, "", false},
		{`"prefetch-count":" 42"`, func(u *Upstream) { u.Prefetch = 42 }, "", true},
		{`"prefetch-count":100000`, func(u *Upstream) { u.Prefetch = 65535 }, "using 65535", true},
		{`"reconnect-delay":0`, func(u *Upstream) { u.ReconnectDelay = time.Second }, "", false},
		{`"reconnect-delay":172800`, func(u *Upstream) { u.ReconnectDelay = 48 * time.Hour }, "", true},
		{`"reconnect-delay":1e30`, func(u *Upstream) { u.ReconnectDelay = maxReconnectSeconds * time.Second }, "", true},
		{`"max-hops":0`, func(*Upstream) {}, "max-hops 0 is treated as not set", true},
		{`"max-hops":100000`, func(u *Upstream) { u.MaxHops = 32767 }, "using 32767", true},
		{`"expires":0`, func(*Upstream) {}, "expires 0 is treated as not set", true},
		{`"message-ttl":0`, func(u *Upstream) { u.MessageTTLMs = 0 }, "message-ttl 0 discards", false},
		{`"message-ttl":0,"expires":0`, func(*Upstream) {}, "message-ttl 0 is treated as not set", true},
		{`"trust-user-id":"true","bind-nowait":false`, func(u *Upstream) { u.TrustUserID = true }, "", true},
		{`"ack-mode":"on-publish "`, func(u *Upstream) { u.AckMode = forward.OnPublish }, "", true},
		{`"queue-type":" quorum"`, func(u *Upstream) { u.QueueType = "quorum" }, "", true},
		{`"ha-policy":"all"`, func(*Upstream) {}, "ha-policy has no effect", true},
		{`"resource-cleanup-mode":"default","channel-use-mode":"multiple"`, func(*Upstream) {}, "", false},
	} {
		want, _ := ParseUpstream("u", fromJSON(t, `{"uri":"amqp://"}`))
		c.change(&want)
		upstream := `{"uri":"amqp://",` + c.keys + `}`
		if got, err := ParseUpstream("u", fromJSON(t, upstream)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v; want %+v", c.keys, got, err, want)
		}
		for component, value := range map[string]string{UpstreamComponent: upstream, SetComponent: `[{"upstream":"u",` + c.keys + `}]`} {
			r, err := ReviewParameter(topology.Parameter{Component: component, Name: "u", Value: fromJSON(t, value)})
			warnings := strings.Join(r.Warnings, "; ")
			if err != nil || !strings.Contains(warnings, c.warning) || (warnings == "") != (c.warning == "") || r.NewSyntax != c.newSyntax {
				t.Errorf("%s: got %+v, %v", value, r, err)
			}
		}
	}
}
