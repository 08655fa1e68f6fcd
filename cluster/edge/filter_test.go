package edge

import (
	"reflect"
	"slices"
	"testing"
	"testing/synctest"

	"google.golang.org/protobuf/proto"

	"github.com/warrenmq/warren/broker/filter"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/inflight"
	pb "github.com/warrenmq/warren/proto"
)

func TestFiltersAndPositionsRoundTrip(t *testing.T) {
	c := leader.Consumer{Filter: "a = 1", Browse: true, StreamFilter: &filter.Stream{Values: []string{"", "not UTF-8: \xff"}, Unfiltered: true}}
	encoded, err := proto.Marshal(toConsumer(c))
	var decoded pb.Consumer
	if err == nil {
		err = proto.Unmarshal(encoded, &decoded)
	}
	if got := fromConsumer(&decoded); err != nil || !reflect.DeepEqual(got, c) {
		t.Errorf("decoded %+v, %v", got, err)
	}
	position := leader.Position{Sub: 1, Next: 2}
	if got, err := fromEvent(toEvent(3, position)); err != nil || got != position {
		t.Errorf("decoded %+v, %v", got, err)
	}
}

func TestFilteredReaderResumesAfterSkippedMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const skipped = 5000
		r := newConsumerRig(t)
		must(t, r.edge.Configure(t.Context(), rigQueue, queue.Settings{Name: "q", Stream: true}))
		r.publish(slices.Repeat([]string{"skipped"}, skipped)...)
		synctest.Wait()
		c := leader.Consumer{Messages: 1, Bytes: 1 << 20, Start: leader.Start{From: leader.FromFirst}, Filter: "FALSE"}
		h, err := r.edge.Consume(t.Context(), rigQueue, c, inflight.Unlimited, &hold{})
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		h.s.a.mu.Lock()
		defer h.s.a.mu.Unlock()
		if resumed := h.s.takeCredit(); resumed.Start.Seq < skipped/2 || resumed.Start.Seq > skipped+1 || resumed.Messages != 1 || resumed.Filter != c.Filter {
			t.Errorf("it would resume as %+v", resumed)
		}
	})
}
