package queue

import (
	"encoding/binary"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
)

func (g *siteGroup) logBytes() (n int) {
	for _, batch := range g.log {
		n += len(batch)
	}
	return n
}

// fanOut publishes each message in an entry of its own, to the queues 1 to n.
func (g *siteGroup) fanOut(n ID, count, size int) {
	var to []ID
	for id := range n {
		to = append(to, id+1)
	}
	for i := range count {
		var b Builder
		b.Add(to, &Message{Body: binary.BigEndian.AppendUint32(make([]byte, size-4), uint32(i)), TTL: NoTTL})
		g.publishBuilt(&b)
	}
}

func TestAFanoutIsSentAndStoredOnce(t *testing.T) {
	const queues, count, size = 12, 2400, 1000
	p := newLevel6Pair(t, make([]Settings, queues)...)
	p.source.fanOut(queues, count, size)
	for id := ID(2); id <= queues; id++ {
		p.source.do(ackOf(id, 1, uint64(id)*150))
	}
	p.primary.share = 64 << 10
	sent, rounds := 0, 0
	for ; p.copy.state.Totals().Messages < p.source.state.Totals().Messages; rounds++ {
		pieces, _ := p.primary.capture(p.standby, nil, func() {})
		if lacking := p.source.state.StoredBytes() - p.primary.saved; rounds == 0 && lacking != count*(size+storedMessageBytes) {
			t.Errorf("the additions are estimated at %d bytes", lacking)
		}
		pieces = pieces[:5] // the round is out of time
		p.standby.mustWrite(pieces...)
		for _, piece := range pieces {
			sent += len(piece.data)
		}
	}
	primary, standby := p.source.logBytes(), p.copy.logBytes()
	t.Logf("%d rounds: the primary stores %d bytes and sends %d, and the standby stores %d", rounds, primary, sent, standby)
	if rounds < 3 || sent > primary || standby > primary {
		t.Error("the copy must take several rounds, and no more bytes than the primary's log")
	}
	p.copy.reload()
	for id := ID(1); id <= queues; id++ {
		if !slices.Equal(p.copy.held(id), p.source.held(id)) {
			t.Errorf("queue %d differs", id)
		}
	}
	live := func() (n int) {
		p.copy.state.LiveEntries(0, p.copy.index(), func(_ uint64, ordinals []uint32) bool { n += len(ordinals); return true })
		return n
	}
	before := live()
	p.source.do(ackOf(1, 1, count))
	if p.round(); before != count || live() != count-300 {
		t.Errorf("compaction keeps %d messages, and %d once the slowest queue is empty", before, live())
	}
}

func TestNoPieceIsSharedBelowLevel6(t *testing.T) {
	p := newTestPair(t, Settings{}, Settings{})
	p.source.fanOut(2, 3, 10)
	if p.round(); p.copy.state.Level() != level.Fifth || p.copy.state.Totals().Messages != 6 {
		t.Errorf("the copy is at level %d with %+v", p.copy.state.Level(), p.copy.state.Totals())
	}
}

// The queues get random subsets of the messages. One standby takes shared pieces in interrupted and repeated rounds, in 1 to 3 groups.
func TestSharedPiecesYieldTheSameCopyAsSeparateOnes(t *testing.T) {
	defer func(n int) { pieceBytes = n }(pieceBytes)
	queues := []Settings{{}, {MaxPriority: 3}, {DeadLetters: true}, {MaxLengthBytes: Limit{Set: true, N: 1 << 30}}, {Stream: true}, {}}
	for seed := range uint64(60) {
		rng, now := rand.New(rand.NewPCG(seed, 0)), time.Unix(1_800_000_000, 0)
		primary, shared, separate := newSite(t, &now, 1, 0, queues), newSite(t, &now, 1+rng.IntN(3), 100, queues), newSite(t, &now, 1, 0, queues)
		source := primary.groups[0]
		source.do(Level{Level: level.Sixth})
		shared.freeze(true)
		separate.freeze(true)
		pieceBytes, primary.share = []int{1, 600, 1 << 18}[rng.IntN(3)], []uint64{0, 1, 200}[rng.IntN(3)]
		for range 8 {
			pieces, _ := primary.capture(shared, nil, func() { source.changeAtRandom(rng, len(queues)) })
			pieces = pieces[:rng.IntN(len(pieces)+1)]
			shared.mustWrite(pieces...)
			if i := slices.IndexFunc(pieces, func(p sitePiece) bool { return SharedPieceQueues(p.data) != nil }); i >= 0 {
				shared.mustWrite(pieces[i])
			}
		}
		for _, standby := range []*site{shared, separate} {
			primary.separate = standby == separate
			pieces, _ := primary.capture(standby, nil, func() {})
			standby.mustWrite(pieces...)
			for _, g := range standby.groups {
				g.reload()
			}
		}
		for n := ID(1); int(n) <= len(queues); n++ {
			g, id := shared.find(n)
			got, want := g.state.Queue(id), separate.groups[0].state.Queue(n)
			switch {
			case !slices.Equal(g.held(id), source.held(n)):
				t.Fatalf("seed %d: queue %d holds %v, want %v", seed, n, g.held(id), source.held(n))
			case !reflect.DeepEqual(listed(got), listed(want)):
				t.Fatalf("seed %d: queue %d lists %v, want %v", seed, n, listed(got), listed(want))
			case got.Bytes() != want.Bytes() && !got.settings.Stream: // a round that ends inside a stream's run estimates the parts
				t.Fatalf("seed %d: queue %d has %d bytes, want %d", seed, n, got.Bytes(), want.Bytes())
			}
		}
	}
}

// listed returns a queue's messages without their places in the log.
func listed(q *Queue) (items []Item) {
	for it, ok := q.After(0); ok; it, ok = q.After(it.Seq) {
		items = append(items, it)
		items[len(items)-1].Ref = Ref{}
	}
	return items
}

func (g *siteGroup) changeAtRandom(rng *rand.Rand, queues int) {
	var b Builder
	var to []ID
	for range 1 + rng.IntN(6) {
		if to == nil || rng.IntN(2) == 0 {
			to = nil
			for _, i := range rng.Perm(queues)[:1+rng.IntN(queues)] {
				to = append(to, ID(i+1))
			}
		}
		m := Message{Body: binary.AppendUvarint(nil, rng.Uint64()>>rng.IntN(40)), TTL: NoTTL, Priority: uint8(rng.IntN(3))}
		switch rng.IntN(5) {
		case 0:
			m.TTL = time.Hour
		case 1:
			m.Extensions = m.Extensions.AppendOwner(Owner(1 + rng.IntN(2)))
		case 2:
			m.Extensions = m.Extensions.WithDue(MaxDue, "")
		}
		b.Add(to, &m)
	}
	g.publishBuilt(&b)
	id := ID(1 + rng.IntN(4))
	if items := listed(g.state.Queue(id)); len(items) > 0 {
		settle := ackOf(id, items[rng.IntN(len(items))].Seq, 0)
		settle.Ranges[0].Last, settle.Kind = settle.Ranges[0].First, []SettleKind{Ack, Reject}[rng.IntN(2)]
		g.do(settle)
	}
}

func TestACorruptSharedPieceIsRefusedOrLeavesAValidState(t *testing.T) {
	p := newLevel6Pair(t, Settings{}, Settings{})
	p.source.fanOut(2, 3, 8)
	p.source.do(ackOf(2, 2, 2))
	piece := p.pieces()[0].data
	if new(MirrorBuilder).Add(1, piece) == nil || new(MirrorBuilder).AddShared([]ID{1, 1}, piece) == nil {
		t.Error("a shared piece is accepted for one queue")
	}
	for i := range piece {
		if new(MirrorBuilder).AddShared([]ID{1, 2}, piece[:i]) == nil {
			t.Errorf("the first %d bytes are accepted", i)
		}
		for _, value := range []byte{0, 1, 2, 3, 0x7f, 0xff} {
			changed := slices.Clone(piece)
			changed[i] = value
			if b := new(MirrorBuilder); b.AddShared([]ID{1, 2}, changed) == nil {
				g := newLevel6Pair(t, Settings{}, Settings{}).copy
				g.commit(b.Seal(1))
				if _, err := RestoreState(g.state.AppendSnapshot(nil)); err != nil {
					t.Errorf("byte %d set to %d: %v", i, value, err)
				}
			}
		}
	}
}

func TestTieredBytesSeparateTheOffloadedSegments(t *testing.T) {
	p := newLevel6Pair(t, Settings{Stream: true}, Settings{})
	p.source.fill(1, 10, 100)
	p.source.fill(2, 10, 100)
	p.source.archive(1, 4)
	p.source.do(OffloadSegment{Queue: 1, Number: 1, Checksum: 1, Uploader: "n1"})
	want := p.source.state.Queue(1).Bytes() + 10*storedMessageBytes
	if bytes, offloaded := p.source.state.TieredBytes(); bytes != want || offloaded != want*4/10 {
		t.Errorf("%d bytes are tiered and %d offloaded, want %d and 40%% of them", bytes, offloaded, want)
	}
	r := p.source.state.Record(0)
	changed, _, err := r.Cut()
	for _, id := range changed {
		if err == nil {
			_, err = r.Select(id, Position{})
		}
	}
	if err != nil || r.TieredBytes() != want {
		t.Errorf("the copy lacks %d tiered bytes, want %d: %v", r.TieredBytes(), want, err)
	}
}
