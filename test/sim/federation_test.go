//go:build system

package sim

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

const federationPassword = "s3cr3t"

// federationSite starts a single-node cluster on c's network. The caller must close the new cluster.
func (c *Cluster) federationSite(number int, name string) *Cluster {
	site := NewCluster(c.tb, *seed+uint64(number), 0)
	site.network, site.log = c.network, c.log
	site.Machines = []*Machine{site.machine(number)}
	site.Start()
	if !site.AwaitReady(time.Minute) {
		c.tb.Fatalf("cluster %s did not start", name)
	}
	m := site.Machines[0]
	site.change(m, "PUT", "/api/cluster-name", fmt.Sprintf(`{"name":%q}`, name))
	site.change(m, "PUT", "/api/users/link", fmt.Sprintf(`{"password":%q,"tags":""}`, federationPassword))
	site.change(m, "PUT", "/api/permissions/%2F/link", `{"configure":".*","write":".*","read":".*"}`)
	return site
}

// federateFrom makes the first node of another cluster an upstream of amq.topic.
func (c *Cluster) federateFrom(upstream *Cluster, password, moreKeys string) {
	from, m := upstream.Machines[0], c.Machines[0]
	c.change(m, "PUT", "/api/parameters/federation-upstream/%2F/"+from.Name,
		fmt.Sprintf(`{"value":{"uri":"amqp://link:%s@%s","reconnect-delay":1%s}}`, password, from.host, moreKeys))
	c.change(m, "PUT", "/api/policies/%2F/federate", `{"pattern":"^amq\\.topic$","definition":{"federation-upstream-set":"all"}}`)
}

type federationLink struct{ ID, Node, Status, Error, URI string }

// awaitFederation waits until m reports the given status for every federation link. Each link's error must also contain reason.
func (c *Cluster) awaitFederation(m *Machine, status, reason string) (links []federationLink) {
	c.tb.Helper()
	var text json.RawMessage
	if !c.Await(2*time.Minute, "the federation links are "+status, func() bool {
		links = nil
		(&Script{tb: c.tb}).api(m, "GET", "/api/federation-links", "", &text)
		if err := json.Unmarshal(text, &links); err != nil || strings.Contains(string(text), federationPassword) {
			c.tb.Fatalf("the status is %s: %v", text, err)
		}
		return len(links) > 0 && !slices.ContainsFunc(links, func(l federationLink) bool { return l.Status != status || !strings.Contains(l.Error, reason) })
	}) {
		c.tb.Fatalf("the status is %s, want %s with %q", text, status, reason)
	}
	return links
}

// federationSubscriber binds the queue q to amq.topic.
func (c *Cluster) federationSubscriber(m *Machine, key string) *Script {
	s := c.Connect("client", m)
	s.Must(&wire.ConfirmSelect{}, &wire.QueueDeclare{Queue: "q", Durable: true}, &wire.QueueBind{Queue: "q", Exchange: "amq.topic", RoutingKey: key})
	return s
}

func (s *Script) publishToTopic(key string, bodies ...string) {
	s.tb.Helper()
	s.publishIDs("amq.topic", key, nil, bodies...)
	s.AwaitConfirms(time.Minute)
}

func TestAnExchangeLinkLosesNothingThroughFailuresAndPauses(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		up := c.federationSite(9, "up")
		defer up.Close()
		source := up.Machines[0]
		c.federateFrom(up, "wrong-"+federationPassword, "")
		c.awaitFederation(c.Machines[0], "error", "ACCESS_REFUSED")
		c.federationSubscriber(c.Machines[0], "wanted.#").Abort()
		c.federateFrom(up, federationPassword, `,"max-message-rate":20`)
		link := c.awaitFederation(c.Machines[1], "running", "")[0]
		owner := slices.IndexFunc(c.Machines, func(m *Machine) bool { return strings.HasSuffix(link.Node, m.Name) })
		operator := c.Machines[(owner+1)%3]

		publisher := up.Publisher("publisher", source)
		publisher.publishToTopic("unwanted", "0")
		publisher.publishToTopic("wanted", numbers(1, 60)...)
		time.Sleep(time.Second) // the link is rate-limited, so it is still busy at the crash
		c.Machines[owner].Crash()
		publisher.publishToTopic("wanted", numbers(61, 70)...)
		c.Await(time.Minute, "the link moves", func() bool { return c.awaitFederation(operator, "running", "")[0].Node != link.Node })

		upstream := "/api/federation-upstreams/%2F/" + source.Name
		c.change(operator, "PUT", upstream+"/pause", "")
		c.awaitFederation(operator, "paused", "")
		publisher.publishToTopic("wanted", numbers(71, 80)...)
		publisher.Abort()
		source.Kill()
		c.change(operator, "PUT", upstream+"/resume", "")
		c.awaitFederation(operator, "error", "cannot connect to amqp://"+source.host)
		var down []federationLink
		publisher.api(operator, "GET", "/api/federation-links/%2F/state/down", "", &down)
		if len(down) != 1 || down[0].ID != link.ID {
			t.Errorf("the links that are down are %+v", down)
		}
		source.Start()
		up.AwaitReady(time.Minute)
		c.change(operator, "DELETE", "/api/federation-links/vhost/%2F/"+link.ID+"/"+url.PathEscape(link.Node)+"/restart", "")
		c.awaitFederation(operator, "running", "")

		consumer := c.Connect("consumer", operator)
		consumer.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c", NoAck: true})
		want := slices.Sorted(slices.Values(numbers(1, 80)))
		c.Await(time.Minute, "all wanted messages arrive", func() bool {
			got := strings.Fields(strings.ReplaceAll(consumer.Deliveries(0, 0), "*", ""))
			return slices.Equal(slices.Compact(slices.Sorted(slices.Values(got))), want)
		})

		c.change(operator, "DELETE", "/api/policies/%2F/federate", "")
		c.Await(time.Minute, "the upstream queue is deleted", func() bool {
			var queues []any
			consumer.api(source, "GET", "/api/queues", "", &queues)
			return len(queues) == 0
		})
		if strings.Contains(c.log.String(), federationPassword) {
			t.Error("the log contains the password")
		}
	})
}

func TestFederationDeliversOneCopyToEachClusterWithinTheHopLimit(t *testing.T) {
	for _, test := range []struct {
		name    string
		sites   int
		maxHops int
		want    []string // the messages that each cluster must receive; each cluster federates from the previous one
	}{
		{"pair", 2, 5, []string{"0 1", "0 1"}},
		{"ring", 3, 5, []string{"0 1 2", "0 1 2", "0 1 2"}},
		{"ring with one hop", 3, 1, []string{"0 2", "0 1", "1 2"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				world := NewCluster(t, *seed, 0)
				defer world.finish(t)
				var sites []*Cluster
				var clients []*Script
				for i := range test.sites {
					site := world.federationSite(i, fmt.Sprint("site", i))
					defer site.Close()
					sites, clients = append(sites, site), append(clients, site.federationSubscriber(site.Machines[0], "#"))
				}
				for i, site := range sites {
					site.federateFrom(sites[(i+test.sites-1)%test.sites], federationPassword, fmt.Sprintf(`,"max-hops":%d`, test.maxHops))
					site.awaitFederation(site.Machines[0], "running", "")
				}
				for i, s := range clients {
					s.publishToTopic("key", fmt.Sprint(i))
					time.Sleep(time.Second)
				}
				for i, s := range clients {
					m := sites[i].Machines[0]
					if got := s.browsed(m, "q"); got != test.want[i] {
						t.Errorf("site %d has the messages %q, want %q", i, got, test.want[i])
					}
					var bindings []any // the site's own binding, and one from each site within the hop limit
					s.api(m, "GET", "/api/exchanges/%2F/amq.topic/bindings/source", "", &bindings)
					if len(bindings) != min(test.sites, test.maxHops+1) {
						t.Errorf("site %d has the bindings %v", i, bindings)
					}
					var messages json.RawMessage
					s.api(m, "POST", "/api/queues/%2F/q/get", `{"count":9,"ackmode":"ack_requeue_false","encoding":"auto"}`, &messages)
					if text := string(messages); !strings.Contains(text, `"uri":"amqp://127.0.0.`) || strings.Contains(text, federationPassword) {
						t.Errorf("site %d has the messages %s", i, text)
					}
				}
			})
		})
	}
}

func TestExchangeLinkDistinguishesClustersWithTheSameName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		world := NewCluster(t, *seed, 0)
		defer world.finish(t)
		site, twin := world.federationSite(0, "same"), world.federationSite(1, "same")
		defer site.Close()
		defer twin.Close()
		m := site.Machines[0]
		twin.federateFrom(site, federationPassword, "")
		twin.awaitFederation(twin.Machines[0], "error", "same cluster name")
		site.federateFrom(site, federationPassword, "")
		site.awaitFederation(m, "error", "its own upstream")

		s := site.federationSubscriber(m, "key")
		site.federateFrom(site, federationPassword, `,"exchange":"amq.direct"`)
		site.awaitFederation(m, "running", "")
		s.publishIDs("amq.direct", "key", nil, "1")
		site.Await(time.Minute, "the message arrives", func() bool { return s.browsed(m, "q") == "1" })
	})
}

func TestAnExchangeLinkReportsAnUpstreamWhoseDiskGoesBack(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		up := c.federationSite(9, "up")
		defer up.Close()
		source, m := up.Machines[0], c.Machines[0]
		s := c.federationSubscriber(m, "old")
		c.federateFrom(up, federationPassword, "")
		c.awaitFederation(m, "running", "")
		snapshot := source.copyDisk()
		s.Must(&wire.QueueBind{Queue: "q", Exchange: "amq.topic", RoutingKey: "new"})
		time.Sleep(time.Minute)
		reported := func() bool {
			return strings.Contains(m.request("GET", "/api/warren/stuck", "").Body.String(), "federation_went_back")
		}
		if reported() {
			t.Error("doctor reports an intact upstream")
		}

		source.Kill()
		source.replaceDisk(snapshot)
		source.Start()
		up.AwaitReady(time.Minute)
		c.Await(time.Minute, "doctor reports the revert", reported)
		c.awaitFederation(m, "running", "")
		up.Publisher("publisher", source).publishToTopic("new", "1")
		s.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
		if got := s.Deliveries(1, 10*time.Second); got != "1" {
			t.Errorf("the consumer has got %q", got)
		}
	})
}
