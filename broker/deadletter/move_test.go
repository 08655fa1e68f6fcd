package deadletter

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/xdeath"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

func movedAt(t *testing.T, at uint64, m queue.Message) queue.Message {
	t.Helper()
	p := &fakePublisher{}
	routed(t, &fakeRoutes{byDefault: []queue.ID{2}}, p, letters, leader.Dead{Message: m, To: &leader.Destination{Queue: "q2"}}, 0,
		func(cfg *Config) { cfg.Level = func() uint64 { return at } })
	return p.got[0].m
}

func TestCycleDetectionIgnoresXDeathBeforeLastMove(t *testing.T) {
	for _, at := range []uint64{level.Third, level.Fourth} {
		l := &Letter{Message: expired.Message}
		expireIn := func(name string) {
			var err error
			if l, err = Write(&queue.Settings{Name: name}, queue.Expired, died, &l.Message); err != nil {
				t.Fatal(err)
			}
		}
		expireIn("first")
		expireIn("work")
		for move := range 3 {
			l.Message = movedAt(t, at, l.Message)
			expireIn("wait")
			if l.Cycles("work") || !l.Cycles("wait") {
				t.Errorf("level %d, move %d: cycle to work %v, to wait %v", at, move, l.Cycles("work"), l.Cycles("wait"))
			}
			expireIn("work")
			expireIn("work")
			if !l.Cycles("wait") || l.Cycles("first") {
				t.Errorf("level %d, move %d: cycle to wait %v, to first %v", at, move, l.Cycles("wait"), l.Cycles("first"))
			}
		}
		if (at == level.Fourth && len(l.Deaths) != 3) || (at < level.Fourth && len(l.Message.Extensions) > 0) {
			t.Errorf("level %d: %d deaths, extensions %x", at, len(l.Deaths), l.Message.Extensions)
		}
	}
}

// When a full queue dead-letters a scheduled message, the pending dead letter keeps its due time. A move must clear that time.
func TestAMovedMessageIsNotScheduledAgain(t *testing.T) {
	m := expired.Message
	m.Extensions = m.Extensions.WithDue(queue.MaxDue, "id")
	if e := movedAt(t, level.Fourth, m).Extensions; len(e) > 0 {
		t.Errorf("the extensions are %x", e)
	}
}

func TestAReplayRestoresTheAddressOnRequest(t *testing.T) {
	long := strings.Repeat("k", 300)
	properties := func(headers wire.Table) []byte {
		raw, err := (&wire.Properties{Headers: headers}).Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		return raw
	}
	dead := func(key string, headers wire.Table) queue.Message {
		settings := &queue.Settings{Name: "q1", DeadLetterExchange: "dlx", DeadLetterKey: "dead", HasDeadLetterKey: true}
		l, err := Write(settings, queue.Rejected, died, &queue.Message{Exchange: "shop", RoutingKey: key, Properties: properties(headers), TTL: queue.NoTTL})
		if err != nil {
			t.Fatal(err)
		}
		return l.Message
	}
	published := func(exchange any) queue.Message {
		entry := wire.Table{"reason": "rejected", "queue": "q1", "exchange": exchange, "routing-keys": []any{"k"}}
		return queue.Message{RoutingKey: "dead", Properties: properties(wire.Table{"x-death": []any{entry}})}
	}
	for name, c := range map[string]struct {
		m        queue.Message
		original bool
		level    uint64
		want     string // the address; empty if the message must stay
	}{
		"without the option":   {dead("k", nil), false, level.Seventh, "dlx dead"},
		"with CC":              {dead("k", wire.Table{"CC": []any{"other"}}), true, level.Seventh, "shop k"},
		"a long key":           {dead(long, wire.Table{wire.FullKeyHeader: long}), true, level.Seventh, "shop " + long},
		"migrated":             {published("shop"), true, level.Seventh, "shop k"},
		"during an upgrade":    {published("shop"), false, level.Sixth, ""},
		"an invalid exchange":  {published(int32(1)), true, level.Seventh, ""},
		"too long an exchange": {published(long), true, level.Seventh, ""},
	} {
		p, routes := &fakePublisher{}, &fakeRoutes{byDefault: []queue.ID{1}, queues: []queue.ID{2}}
		heard := routed(t, routes, p, letters, leader.Dead{Message: c.m, To: &leader.Destination{Back: true, OriginalAddress: c.original}}, 0,
			func(cfg *Config) { cfg.Level = func() uint64 { return c.level } })
		switch {
		case c.want == "":
			if len(p.got) > 0 || !errors.Is(heard[0], leader.ErrNotMoved) {
				t.Errorf("%s: published %+v, result %v", name, p.got, heard)
			}
		case len(p.got) != 1 || !slices.Equal(routes.keys, []string{"q1"}) || p.got[0].m.Exchange+" "+p.got[0].m.RoutingKey != c.want:
			t.Errorf("%s: published %+v by %q, result %v", name, p.got, routes.keys, heard)
		case !xdeath.WasMovedTo(&p.got[0].m, "q1"):
			t.Errorf("%s: the message lacks the mark that keeps an MQTT session from discarding it", name)
		}
	}
}

func TestAMoveMarksAMessageOnlyIfItBypassesRouting(t *testing.T) {
	if m := movedAt(t, level.Seventh, expired.Message); !xdeath.WasMovedTo(&m, "q2") {
		t.Errorf("a move to a queue: the extensions are %q", m.Extensions)
	}
	p := &fakePublisher{}
	routed(t, &fakeRoutes{byDefault: []queue.ID{2}, queues: []queue.ID{2}}, p, letters, leader.Dead{Message: expired.Message, To: &leader.Destination{Exchange: "dlx"}}, 0,
		func(cfg *Config) { cfg.Level = func() uint64 { return level.Seventh } })
	if len(p.got) != 1 || xdeath.WasMovedTo(&p.got[0].m, "q2") {
		t.Errorf("a move to an exchange: published %+v", p.got)
	}
}

// With the mark, a subscription whose selector skips the message would reject it each time that its dead-letter route brings it back.
func TestTheMarkOfAMoveEndsWhenTheMessageIsRouted(t *testing.T) {
	for name, to := range map[string]*leader.Destination{"dead-lettered": nil, "moved to an exchange": {Exchange: "dlx"}} {
		p, dead := &fakePublisher{}, expired
		dead.To = to
		xdeath.MarkMovedTo(&dead.Message, "q2")
		routed(t, &fakeRoutes{queues: []queue.ID{2}}, p, letters, dead, 0, nil)
		if len(p.got) != 1 || xdeath.WasMovedTo(&p.got[0].m, "q2") {
			t.Errorf("%s: published %+v", name, p.got)
		}
	}
}
