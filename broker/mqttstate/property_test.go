package mqttstate

import (
	"bytes"
	"crypto/sha256"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/statefields"
)

var seed = flag.Uint64("seed", 1, "seed of the property test")

func pick[T any](rng *rand.Rand, from ...T) T { return from[rng.IntN(len(from))] }

func randomCommand(rng *rand.Rand, s *State) Command {
	key := Key{pick(rng, "/", "v"), pick(rng, "a", "b", "c", "d")}
	generation := rng.Uint64N(5)
	if session := s.find(key); session != nil && rng.IntN(8) > 0 {
		generation = session.Generation
	}
	coin := func() bool { return rng.IntN(3) == 0 }
	message := Message{Topic: pick(rng, "a", "a/b", "c", "d"), QoS: 1, Payload: pick(rng, nil, []byte("x"), []byte("longer")), Properties: []byte{1}, Expiry: pick[uint32](rng, 0, 3), ClientID: "p"}
	delivery := func() Delivery { return Delivery{1, rng.Uint64N(4)} }
	share := func() Share { return Share{pick(rng, "g", "h"), "f", 1, 2} }
	connection := fmt.Sprint("c", rng.IntN(4))
	switch rng.IntN(16) {
	case 0, 1, 2:
		will := pick(rng, nil, &Will{message, coin(), pick[uint32](rng, 0, 2, 9), coin()})
		return Open{key, connection, "user", coin(), rng.IntN(9) == 0, pick(rng, 0, 5, NeverExpires), will}
	case 3, 4, 5:
		return Update{key, generation, []Inbound{{pick[uint16](rng, 1, 2, 3), rng.Uint64N(99)}}, []uint16{pick[uint16](rng, 1, 2, 3)},
			[]Delivery{delivery()}, []Pinned{{delivery(), 1}}, []Delivery{delivery()}, pick(rng, Delivery{}, delivery()), []Share{share()}, []Share{share()}, rng.IntN(9) == 0, coin()}
	case 6:
		return Close{key, generation, coin(), pick(rng, nil, new(uint32(0)), new(uint32(3)))}
	case 7:
		return pick[Command](rng, Abort{key, connection}, Remove{key}, Abandon{Process{pick(rng, "m", "n"), 1}})
	case 8, 9:
		return Retain{VHost: key.VHost, Message: message}
	case 10, 11:
		return Claim{key, generation, share().Name, "f", delivery()}
	case 12:
		return Unclaim{key.VHost, share().Name, "f", delivery()}
	case 13:
		return Expire{}
	}
	var published WillsPublished
	for w := range s.PendingWills(0) {
		if !coin() {
			published.IDs = append(published.IDs, w.ID)
		}
	}
	return published
}

func randomBatch(rng *rand.Rand, s *State, step int) *Batch {
	b := &Batch{Header: Header{
		Now:     time.UnixMilli(1e12 + int64(step)*300 + rng.Int64N(2000)), // clocks differ between nodes
		Process: Process{pick(rng, "m", "n"), 1},
		Seed:    [16]byte{byte(step), byte(step >> 8)},
		Limits:  Limits{Sessions: 8, WillBytes: 50, RetainedMessages: 5, RetainedBytes: 30},
	}}
	for range 1 + rng.IntN(3) {
		b.Commands = append(b.Commands, randomCommand(rng, s))
	}
	return b
}

func encodeBatch(b *Batch) []byte {
	buf := AppendHeader(nil, b.Header)
	for _, c := range b.Commands {
		buf = AppendCommand(buf, c)
	}
	return buf
}

func anyVHost(string) bool { return true }

func restored(t testing.TB, s *State) *State {
	t.Helper()
	r, err := Restore(s.Snapshot())
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// One replica receives commands directly. The other replica receives encoded commands and is restarted from snapshots.
func TestReplicasAgree(t *testing.T) {
	t.Logf("seed %d", *seed)
	rng := rand.New(rand.NewPCG(*seed, 0))
	a, b, history := New(), New(), sha256.New()
	fields := statefields.NewWalker(t, statefields.Snapshot)
	owners := make(map[Key]Owner) // expected session owners, tracked only from command results and evictions
	for step := range 3000 {
		batch := randomBatch(rng, a, step)
		decoded, err := DecodeBatch(encodeBatch(batch))
		if err != nil || !reflect.DeepEqual(decoded, batch) {
			t.Fatalf("step %d: %+v decoded as %+v, %v", step, batch, decoded, err)
		}
		encodeEarlier := a.PrepareSnapshot()
		outA, effA := a.Apply(batch, anyVHost)
		if !bytes.Equal(encodeEarlier(), b.Snapshot()) {
			t.Fatalf("step %d, %+v: the batch changed a snapshot that was prepared before it", step, batch)
		}
		outB, effB := b.Apply(decoded, anyVHost)
		if step%211 == 0 {
			effA.Evictions = append(effA.Evictions, a.DeleteVHost("v")...)
			effB.Evictions = append(effB.Evictions, b.DeleteVHost("v")...)
		}
		if !reflect.DeepEqual(effA, effB) || !bytes.Equal(a.Snapshot(), b.Snapshot()) {
			t.Fatalf("step %d, %+v: the replicas differ", step, batch)
		}
		history.Write(append(encodeBatch(batch), a.Snapshot()...))
		fresh := restored(t, a)
		fields.RequireEqual(fresh, a)
		if step%37 == 0 {
			b = fresh
		}
		if st := a.Stats(); st.RetainedMessages > 5 || st.RetainedBytes > 30 || a.willBytes > 50 || st.Sessions > 8 {
			t.Fatalf("step %d: limits exceeded: %+v, %d bytes of wills", step, st, a.willBytes)
		}

		// A connection may lose its session only through its own command or a reported eviction.
		lost := maps.Clone(owners)
		for i, c := range batch.Commands {
			if outA[i].Result.Handover != outB[i].Result.Handover || fmt.Sprint(outA[i].Err) != fmt.Sprint(outB[i].Err) {
				t.Fatalf("step %d, %+v: outcomes %+v and %+v", step, c, outA[i], outB[i])
			}
			switch c := c.(type) {
			case Close:
				delete(lost, c.Key)
			case Abort:
				delete(lost, c.Key)
			}
		}
		clear(owners)
		a.sessions.Ascend(func(s *Session) bool {
			if s.Connected() {
				owners[s.Key] = s.Owner
			}
			return true
		})
		for key, owner := range lost {
			evicted := func(e Eviction) bool { return e.Key == key && owner == Owner{e.Process, e.Connection} }
			if owners[key] != owner && !slices.ContainsFunc(effA.Evictions, evicted) {
				t.Fatalf("step %d, %+v: %v lost %v without an eviction", step, batch, owner, key)
			}
		}
	}
	// Later versions replay old logs, so the meaning and encoding of commands must not change. This fixed hash detects a change.
	if got, want := fmt.Sprintf("%.8x", history.Sum(nil)), "22130ece569f1c07"; *seed == 1 && got != want {
		t.Errorf("the batches and snapshots have hash %s, want %s", got, want)
	}
}

func seedCorpus(f *testing.F, snapshots bool) {
	rng, s := rand.New(rand.NewPCG(1, 0)), New()
	for step := range 100 {
		b := randomBatch(rng, s, step)
		s.Apply(b, anyVHost)
		if !snapshots {
			f.Add(encodeBatch(b))
		} else if step%10 == 0 {
			f.Add(s.Snapshot())
		}
	}
}

func FuzzBatch(f *testing.F) {
	seedCorpus(f, false)
	f.Fuzz(func(t *testing.T, in []byte) {
		b, err := DecodeBatch(in)
		if err != nil {
			return
		}
		s := New()
		s.Apply(b, anyVHost)
		if !bytes.Equal(s.Snapshot(), restored(t, s).Snapshot()) {
			t.Fatal("the state changed in a snapshot")
		}
	})
}

func FuzzSnapshot(f *testing.F) {
	seedCorpus(f, true)
	f.Fuzz(func(t *testing.T, in []byte) {
		if s, err := Restore(in); err == nil {
			s.DeleteVHost("/")
			restored(t, s)
		}
	})
}
