package janitor

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/quota"
	"github.com/warrenmq/warren/broker/topology"
)

type outcomes []error // outcome for each confirm tag; the first tag is 1

func (o outcomes) Confirmed(tags []uint64, err error) {
	for _, tag := range tags {
		o[tag-1] = err
	}
}

type alarm struct{ reason string }

func (a *alarm) Blocked([]queue.ID) (string, <-chan struct{}, bool) {
	return a.reason, nil, a.reason != ""
}

func TestPublisher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, alarm := coretest.New(t), new(alarm)
		for _, c := range []topology.Command{
			topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "q", Durable: true}},
			topology.Bind{Binding: topology.Binding{VHost: "/", Source: "amq.topic", Destination: "q", RoutingKey: "status.a/b"}},
		} {
			if _, err := b.Apply(t.Context(), c); err != nil {
				t.Fatal(err)
			}
		}
		var stamps []uint64
		b.OnPublish = func(_ context.Context, m *queue.Message) error {
			stamps = append(stamps, m.Stamp.Number)
			if !slices.Equal(m.Blind, []string{"status.a/b"}) {
				t.Errorf("the will is stored with the further keys %q", m.Blind)
			}
			return nil
		}
		cfg := b.Config()
		cfg.Alarms, cfg.MaxMessageBytes, cfg.Quotas = alarm, 10, quota.NewLimiter()
		p := Publisher{Broker: coretest.Run(t, cfg), Converter: convert.Converter{Exchange: "amq.topic"}}
		publish := func(payloads ...string) outcomes {
			var wills []Will
			for i, payload := range payloads {
				id, m := uint64(i+1), mqttstate.Message{Topic: "status/a.b", Payload: []byte(payload)}
				wills = append(wills, Will{&mqttstate.PendingWill{ID: id, Will: &mqttstate.Will{Message: m}}, queue.Stamp{Number: id}})
			}
			got := slices.Repeat(outcomes{errPending}, len(wills))
			p.Publish(t.Context(), "/", wills, got)
			synctest.Wait()
			return got
		}

		if got := publish("far too large", "offline"); !errors.Is(got[0], ErrUnpublishable) || got[1] != nil || !slices.Equal(stamps, []uint64{2}) {
			t.Errorf("outcomes %v, published stamps %v", got, stamps)
		}
		alarm.reason = "low on memory"
		for _, err := range publish("a", "b") {
			if err == nil || errors.Is(err, ErrUnpublishable) || !strings.Contains(err.Error(), alarm.reason) {
				t.Errorf("during an alarm: %v", err)
			}
		}
		alarm.reason = ""
		cfg.Quotas.Set(quota.Tenant{Name: "/"}, map[string]int64{topology.MaxPublishRate: 0})
		began := time.Now()
		for _, err := range publish("a", "b") {
			if err == nil || errors.Is(err, ErrUnpublishable) || !strings.Contains(err.Error(), topology.MaxPublishRate) {
				t.Errorf("under a quota: %v", err)
			}
		}
		if waited := time.Since(began); waited > time.Second {
			t.Errorf("a quota delayed the wills of other virtual hosts for %v", waited)
		}
		p.Converter.Exchange = "missing"
		if got := publish("a"); !errors.Is(got[0], ErrUnpublishable) {
			t.Errorf("without an exchange: %v", got[0])
		}
	})
}

func TestWillPermissionsAreRecheckedForInternalUsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := coretest.New(t)
		b.Topic = &auth.TopicPermission{Write: `^status\.{client_id}$`}
		p := Publisher{Broker: coretest.Run(t, b.Config()), Users: b.Checker, Converter: convert.Converter{Exchange: "amq.topic"}}
		check := func(user, topic string, internal bool, want error) {
			t.Helper()
			will := &mqttstate.Will{Message: mqttstate.Message{Topic: topic}, InternalUser: internal}
			got := outcomes{errPending}
			p.Publish(t.Context(), "/", []Will{{PendingWill: &mqttstate.PendingWill{Key: mqttstate.Key{VHost: "/", ClientID: "c"}, ID: 1, User: user, Will: will}}}, got)
			synctest.Wait()
			if !errors.Is(got[0], want) {
				t.Errorf("user %s, topic %s: got %v, want %v", user, topic, got[0], want)
			}
		}
		check("guest", "status/c", true, nil)
		check("guest", "status/other", true, ErrUnpublishable)
		check("deleted", "status/c", true, ErrUnpublishable)
		check("from-a-token", "status/c", false, nil)
		b.Allow(".*", "", ".*")
		check("guest", "status/c", true, ErrUnpublishable)
	})
}
