//go:build long

package move

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
)

var (
	federationMessages = flag.Int("federation-messages", 500, "messages that exchange federation carries between two kills")
	federationRate     = flag.Int("federation-rate", 500, "messages per second that are published to the federated exchange")
)

func TestExchangeFederation(t *testing.T) {
	r := RabbitMQ(t, "rabbitmq_federation", "rabbitmq_federation_management")
	w := Warren(t, cluster.Options{})
	r.Do("PUT", "cluster-name", `{"name":"hare"}`)
	t.Run("both brokers' links look the same", func(t *testing.T) {
		want, got := describeExchangeLink(w.For(t), r.For(t), "hare", "warren"), describeExchangeLink(r.For(t), w.For(t), "warren", "hare")
		if got != want {
			t.Errorf("Warren's link:\n%s\nRabbitMQ's link:\n%s", got, want)
		}
	})
	t.Run("Warren is downstream", func(t *testing.T) { federateThroughKills(r.For(t), w.For(t), "pulled") })
	t.Run("Warren is upstream", func(t *testing.T) { federateThroughKills(w.For(t), r.For(t), "pushed") })
}

// federateExchange sets up exchange federation in a new vhost. The exchange "up" is the upstream of the topic exchange "down", and the
// queue "q" is bound to "down". federateExchange returns the status of the running federation link.
func federateExchange(up, down *Broker, vhost string) (link map[string]any) {
	uris := createVHosts(up, down, vhost)
	down.Do("PUT", "exchanges/"+vhost+"/down", `{"type":"topic","durable":true}`)
	down.Declare(vhost, "q", amqp.Table{"x-queue-type": "quorum"})
	down.Do("POST", "bindings/"+vhost+"/e/down/q/q", `{"routing_key":"key.#"}`)
	down.Do("PUT", "parameters/federation-upstream/"+vhost+"/u",
		fmt.Sprintf(`{"value":{"uri":%s,"exchange":"up","reconnect-delay":1,"max-hops":2,"expires":3600000}}`, uris))
	down.Do("PUT", "policies/"+vhost+"/p", `{"pattern":"^down$","definition":{"federation-upstream":"u"}}`)
	return awaitFederationLink(down, vhost)
}

// describeExchangeLink starts a federation link. It describes the link's status, the objects created on the upstream, and one forwarded
// message.
func describeExchangeLink(up, down *Broker, downName, upName string) string {
	t, vhost := down.t, "to-"+downName
	link := federateExchange(up, down, vhost)
	var text strings.Builder
	for _, field := range []string{"type", "vhost", "upstream", "exchange", "upstream_exchange", "status", "uri"} {
		fmt.Fprintln(&text, field, link[field])
	}
	for _, field := range []string{"id", "node", "timestamp", "local_connection"} {
		fmt.Fprintf(&text, "%s %T\n", field, link[field])
	}
	for _, resource := range []string{"queues", "exchanges", "bindings"} {
		var list []struct {
			Name, Type, Source, Destination string
			Durable, Internal               bool
			AutoDelete                      bool   `json:"auto_delete"`
			RoutingKey                      string `json:"routing_key"`
			Arguments                       map[string]any
		}
		up.Get(resource+"/"+vhost, &list)
		lines := make(map[string]bool)
		for _, item := range list {
			if !strings.HasPrefix(item.Name+item.Source, "federation: marker ") { // only Warren's links have one
				lines[fmt.Sprintf("%s %+v\n", resource, item)] = true
			}
		}
		text.WriteString(strings.Join(slices.Sorted(maps.Keys(lines)), ""))
	}
	check(t, up.Channel(vhost).Publish("up", "key.1", false, false, amqp.Publishing{UserId: "guest", AppId: "app", Headers: amqp.Table{"n": int8(1)}}))
	ch := down.Channel(vhost)
	Eventually(t, func() error {
		m, ok, err := ch.Get("q", true)
		if !ok {
			return fmt.Errorf("no message has arrived: %v", err)
		}
		fmt.Fprintf(&text, "%s %s user=%q app=%q %#v\n", m.Exchange, m.RoutingKey, m.UserId, m.AppId, m.Headers)
		return nil
	})
	down.Do("DELETE", "policies/"+vhost+"/p", "")
	Eventually(t, func() error {
		var queues, links []any
		up.Get("queues/"+vhost, &queues)
		down.Get("federation-links/"+vhost, &links)
		if len(queues)+len(links) > 0 {
			return fmt.Errorf("after the policy is deleted, the links %v and the upstream queues %v remain", links, queues)
		}
		return nil
	})
	names := []string{vhost, "VHOST", downName, "DOWNSTREAM", upName, "UPSTREAM"}
	for _, n := range up.Nodes {
		names = append(names, n.AMQP, "ADDRESS")
	}
	return strings.NewReplacer(names...).Replace(text.String())
}

// federateThroughKills runs a federation link under load. Meanwhile, it kills the RabbitMQ node and each Warren node in turn.
func federateThroughKills(up, down *Broker, vhost string) {
	federateExchange(up, down, vhost)
	l := NewLedger(down.t)
	stopConsumer := l.StartConsumer(down, vhost, "q", nil)
	defer stopConsumer()
	stopPublisher := l.StartPublisher(up, Route{VHost: vhost, Exchange: "up", Key: "key"}, *federationRate)
	killEachNode(up, down, func() { l.AwaitReceived(l.Counts().Missing + *federationMessages) })
	stopPublisher()
	down.t.Logf("%+v", l.CheckNoLoss())
	down.Do("DELETE", "policies/"+vhost+"/p", "")
}

// createVHosts creates a vhost on both brokers, and returns the upstream's URIs as JSON.
func createVHosts(up, down *Broker, vhost string) []byte {
	for _, b := range []*Broker{up, down} {
		b.Do("PUT", "vhosts/"+vhost, `{}`)
		b.Do("PUT", "permissions/"+vhost+"/guest", `{"configure":".*","write":".*","read":".*"}`)
	}
	uris, err := json.Marshal(up.URIs(vhost))
	check(down.t, err)
	return uris
}

// awaitFederationLink waits until a vhost's only federation link is running. It returns the link's status.
func awaitFederationLink(down *Broker, vhost string) (link map[string]any) {
	Eventually(down.t, func() error {
		var links []map[string]any
		down.Get("federation-links/"+vhost, &links)
		if len(links) != 1 || links[0]["status"] != "running" {
			return fmt.Errorf("the links are %v", links)
		}
		link = links[0]
		return nil
	})
	return link
}

// killEachNode kills and restarts each node in turn. It calls progress whenever messages should be flowing.
func killEachNode(up, down *Broker, progress func()) {
	for _, b := range []*Broker{up, down} {
		for i := range b.Nodes {
			progress()
			b.Crash(i)
			if len(b.Nodes) > 1 {
				progress()
			}
			b.Restart()
		}
	}
	progress()
}
