package stream

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/protocol/socket"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/budget/budgettest"
	"github.com/warrenmq/warren/internal/stream/frame"
)

// publishFrame returns a frame with messages of the given sizes, and their IDs. Version 2 gets filter values and sub-batches too.
func publishFrame(version uint16, sizes ...int) (input []byte, ids []uint64) {
	m := frame.Publish{Version: version}
	for i, size := range sizes {
		e := entry(uint64(i), strings.Repeat("x", size))
		if version == 2 && i%3 == 2 {
			e = gzipBatch(e.ID, string(e.Data))
		}
		e.Filter, e.HasFilter = make([]byte, min(size/2, 5000)), i%2 == 0
		m.Add(&e)
		ids = append(ids, e.ID)
	}
	return frame.Append(nil, 0, &m), ids
}

func TestOversizedPublishFramesMayArriveInAnyPieces(t *testing.T) {
	for _, version := range []uint16{1, 2} {
		run(t, func(t *testing.T, r *rig) {
			r.coreCfg.Memory = budget.New(64 << 20)
			c := r.publisher("")
			one, ids := publishFrame(version, 12_000, 0, 1, 1_200_000, 3, 20_000, 200_000, idleBufferBytes, 0)
			for _, piece := range []int{3 * len(one), 4099} {
				for b := range slices.Chunk(frame.Append(slices.Concat(one, one), 0, new(frame.Heartbeat)), piece) {
					c.write(b)
				}
				c.expectConfirms(slices.Concat(ids, ids)...)
				time.Sleep(time.Second)
				equal(t, r.coreCfg.Memory.Traffic(), 0)
			}
			equal(t, r.stored("s"), 4*len(ids))
		})
	}
}

func TestAnOversizedFrameNeedsLittleMemoryAndIsConfirmedAfterItsEnd(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.coreCfg.Memory, r.cfg.Heartbeat = budget.New(64<<20), 10*time.Second
		c := r.publisher("ref")
		input, ids := publishFrame(1, slices.Repeat([]int{12_000}, 300)...)
		c.write(input[:len(input)-1])
		equal(t, []int64{int64(r.stored("s")), r.coreCfg.Memory.Status().Uses[budget.Receiving].Bytes}, []int64{299, 0})
		c.expect(new(frame.Heartbeat))
		c.expectNothing()
		c.write(input[len(input)-1:])
		c.expectConfirms(ids...)
	})
}

func TestConfirmsAreHeldOnlyWithinThePoolOfResponses(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.coreCfg.Memory, r.cfg.FrameMax = budget.New(64<<20), minFrameMax
		others := r.coreCfg.Memory.Share(budget.Responses, func() string { return "/" })
		for size := 0; others.Resize(size); size += budget.ShareFloor {
		}
		c := r.publisher("")
		input, ids := publishFrame(1, make([]int, 2000)...)
		c.write(input[:len(input)-1])
		c.expectConfirms(ids[:len(ids)-1]...)
	})
}

func TestALargeEntryOfAnOversizedFrameWaitsForMemory(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		memory, passTurn := budgettest.Exhausted(t)
		r.coreCfg.Memory, r.cfg.FrameMax = memory, minFrameMax
		c := r.publisher("")
		input, ids := publishFrame(1, 1, 200_000, 1)
		c.write(input)
		time.Sleep(2 * time.Minute)
		equal(t, r.stored("s"), 1)
		passTurn()
		c.expectConfirms(ids...)
	})
}

func TestAFaultInAnOversizedFrameFollowsTheEarlierConfirms(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.coreCfg.MaxMessageBytes, r.cfg.FrameMax = 10_000, minFrameMax
		r.connect("s")
		send := func(input []byte) *client {
			c := r.connect()
			c.expectCode(&frame.DeclarePublisher{Stream: "s"}, frame.OK)
			c.write(input)
			c.expectConfirms(0)
			return c
		}
		refused, _ := publishFrame(1, 2000, 10_001)
		send(refused).expectErrors(frame.PreconditionFailed, 1)

		tooLarge, _ := publishFrame(1, 2000, 200_000)
		send(tooLarge[:3000]).expect(&frame.Close{Code: frame.FrameTooLarge, Reason: frame.FrameTooLarge.String()})

		truncated, _ := publishFrame(1, 2000, 10)
		truncated[frame.SizeBytes-1]--
		send(truncated).expect(&frame.Close{Code: frame.UnknownFrame, Reason: frame.UnknownFrame.String()})

		oneEntry, _ := publishFrame(1, 2000)
		began := time.Now()
		send(refused[:len(oneEntry)]).expectEnd()
		equal(t, time.Since(began).Round(time.Second), socket.PacketTimeout)
	})
}
