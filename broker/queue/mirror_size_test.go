package queue

import (
	"slices"
	"testing"
	"time"
)

// sizedMessage has properties that are much larger than a short body.
func sizedMessage(body int) Message {
	return Message{Body: make([]byte, body), Properties: make([]byte, 50), RoutingKey: "key", TTL: NoTTL}
}

func TestACopyCountsTheTrueSizeOfArchivedMessages(t *testing.T) {
	restore := func(g *siteGroup, m Message) {
		b, err := NewRestoreBuilder(Restore{Queue: 1, Backup: g.index()})
		if err == nil {
			err = b.Add(&m, RestoreSpan{At: time.Unix(1_800_000_000, 0).UnixNano()})
		}
		if err != nil {
			t.Fatal(err)
		}
		g.commit(slices.Clone(b.Seal(true)))
	}
	publish := func(g *siteGroup, m Message) { g.publish(1, m) }
	entry := func(g *siteGroup, m Message) {
		g.publish(1, Message{Body: m.Body, TTL: NoTTL, Extensions: (&StreamEntry{Publisher: []byte("publisher"), ID: g.index()}).AppendTo(nil)})
	}
	mixed := func(g *siteGroup, m Message) { []func(*siteGroup, Message){restore, publish, entry}[g.index()%3](g, m) }
	bodies := slices.Concat(slices.Repeat([]int{10}, 20), []int{9000, 1, 3000}, slices.Repeat([]int{5}, 20))
	for name, c := range map[string]struct {
		add    func(*siteGroup, Message)
		copied []int // the numbers of messages that are copied from the log, before the segment is written
	}{
		"published":       {publish, []int{0, 20, 21, 30}},
		"stream protocol": {entry, []int{0, 20, 21, 30}},
		"restored":        {restore, []int{0, 20, 21, 30}},
		"mixed":           {mixed, []int{0}},
	} {
		for _, copied := range c.copied {
			p := newTestPair(t, Settings{Name: "s", Stream: true})
			for i, body := range bodies {
				if i == copied {
					p.round()
				}
				c.add(p.source, sizedMessage(body))
			}
			p.source.archive(1, len(bodies))
			p.round()
			source, copy := p.source.state.Queue(1), p.copy.state.Queue(1)
			if len(p.source.files) != 1 || source.Messages() != uint64(len(bodies)) || copy.Bytes() != source.Bytes() {
				t.Errorf("%s, after %d of %d messages: the copy has %d of %d bytes", name, copied, source.Messages(), copy.Bytes(), source.Bytes())
			}
		}
	}
}
