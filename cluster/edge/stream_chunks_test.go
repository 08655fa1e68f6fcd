package edge

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

func TestReceiptsDecideTheChunksThatLocalAndRemoteReadersGet(t *testing.T) {
	for _, remote := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r := newStreamRig(t)
			r.own.absent.Store(remote)
			r.publish("connects the session")
			more, cut := confirm.Receipt{More: true}, confirm.Receipt{More: true, EndsBatch: true}
			for _, receipt := range []confirm.Receipt{more, more, {}, more, cut, more} { // the publisher fails before the end of its frame
				synctest.Wait()
				must(t, r.edge.Publish(t.Context(), []queue.ID{rigQueue}, &queue.Message{Body: []byte("m"), TTL: queue.NoTTL}, receipt))
			}
			time.Sleep(2 * maxLinger)
			reader, buffer := r.open(leader.Start{From: leader.FromSeq, Seq: 3}), queue.StreamBuffer{Whole: true}
			must(t, reader.Await(t.Context()))
			must(t, reader.Read(t.Context(), &buffer, 1<<10))
			got := ""
			for _, c := range buffer.Chunks {
				got += fmt.Sprintf("%d+%d ", c.First, c.Count)
			}
			if got != "2+3 5+2 7+1 " || buffer.LastChunk != 7 {
				t.Errorf("remote %v: the chunks are %s, and the last one starts at %d", remote, got, buffer.LastChunk)
			}
		})
	}
}
