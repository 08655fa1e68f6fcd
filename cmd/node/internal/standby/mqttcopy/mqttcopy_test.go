package mqttcopy

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/standby/pair"
)

var alice = mqttstate.Key{VHost: "/", ClientID: "alice"}

func requireEqual(t *testing.T, primary, standby *cluster) {
	t.Helper()
	if want, got := primary.contents(standby.pair.Shift), standby.contents(0); !slices.Equal(got, want) {
		t.Fatalf("the standby has\n%.2000s\nand the primary has\n%.2000s", strings.Join(got, ""), strings.Join(want, ""))
	}
	if stats := standby.mqtt.Stats(); stats.Connected > 0 {
		t.Fatalf("the standby has %d connected sessions", stats.Connected)
	}
}

func (c *cluster) changeRandomly(rng *rand.Rand) {
	key := mqttstate.Key{VHost: fmt.Sprint("v", rng.IntN(2)), ClientID: fmt.Sprint("c", rng.IntN(12))}
	s, exists := c.mqtt.Session(key)
	switch n := rng.IntN(10); {
	case n < 3:
		will := &mqttstate.Will{Message: mqttstate.Message{Topic: "will"}}
		s = c.connect(mqttstate.Open{Key: key, User: fmt.Sprint(rng.IntN(2)), Expiry: rng.Uint32N(3) * 1000, CleanStart: n == 0, Will: will})
		c.update(s, mqttstate.Update{
			Receive: []mqttstate.Inbound{{PacketID: uint16(1 + rng.IntN(4)), Number: s.NextNumber}}, Forget: []uint16{uint16(rng.IntN(4))},
			Release: []mqttstate.Delivery{{Queue: queue.ID(1 + rng.IntN(2)*20), Seq: 1 + rng.Uint64N(5)}},
		})
	case n == 3 && exists && s.Connected():
		join := []mqttstate.Share{{Name: fmt.Sprint(rng.IntN(2)), Filter: "#"}}
		c.do(mqttstate.Update{Key: key, Generation: s.Generation, HasQueue: true, Join: join})
	case n == 4 && exists && s.Connected():
		c.do(mqttstate.Close{Key: key, Generation: s.Generation})
	case n == 5:
		c.do(mqttstate.Remove{Key: key})
	default:
		c.retain(key.VHost, strings.Repeat("x", rng.IntN(3)), fmt.Sprint("t/", rng.IntN(20)))
	}
}

func TestAQuietRoundMakesTheClustersEqual(t *testing.T) {
	for seed := range uint64(15) {
		rng := rand.New(rand.NewPCG(seed, 0))
		primary, standby := newPair(t)
		for range 60 {
			for range rng.IntN(8) {
				primary.changeRandomly(rng)
			}
			switch rng.IntN(8) {
			case 0:
				primary.restart()
			case 1:
				standby.restart()
			case 2, 3:
				_, err := standby.follow(primary, func() error {
					if primary.changeRandomly(rng); rng.IntN(8) == 0 {
						return errBroken
					}
					return nil
				})
				if err != nil && !errors.Is(err, errBroken) {
					t.Fatalf("seed %d: %v", seed, err)
				}
			case 4: // a switchover
				primary.freeze(true)
				standby.sync(primary)
				standby.promote(false)
				primary.pair.Role = pair.Standby
				primary, standby = standby, primary
			default:
				standby.sync(primary)
				if want, got := primary.contents(standby.pair.Shift), standby.contents(0); !slices.Equal(sortedWords(got), sortedWords(want)) {
					t.Fatalf("seed %d: the standby has\n%s\nand the primary has\n%s", seed, got, want)
				}
				if _, writes := standby.sync(primary); writes > 0 {
					t.Fatalf("seed %d: an idle round made %d writes", seed, writes)
				}
			}
		}
	}
}

// sortedWords sorts the words of each line, because shifted queue IDs can change their order.
func sortedWords(lines []string) []string {
	for i, line := range lines {
		words := strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune("[]{} \n", r) })
		slices.Sort(words)
		lines[i] = strings.Join(words, " ")
	}
	return lines
}

func fill(c *cluster, sessions, messages int) {
	for i := range sessions {
		c.do(mqttstate.Open{Key: mqttstate.Key{VHost: "/", ClientID: fmt.Sprint("c", i)}, Connection: "c", Expiry: 60})
	}
	var topics []string
	for i := range messages {
		topics = append(topics, fmt.Sprint("t/", i))
	}
	for some := range slices.Chunk(topics, 50) {
		c.retain("/", strings.Repeat("x", 200), some...)
	}
}

func TestARoundCostsWhatHasChanged(t *testing.T) {
	const sessions, messages = 5000, 12000
	primary, standby := newPair(t)
	fill(primary, sessions, messages)
	full, _ := standby.sync(primary)
	requireEqual(t, primary, standby)
	standby.sync(primary)

	primary.bodiesRead, standby.bodiesRead = 0, 0
	if bytes, writes := standby.sync(primary); bytes > 32 || writes+primary.bodiesRead+standby.bodiesRead > 0 {
		t.Errorf("idle: %d bytes, %d writes, %d and %d bodies read", bytes, writes, primary.bodiesRead, standby.bodiesRead)
	}

	primary.retain("/", "new", "t/1", "other")
	primary.retain("/", "", "t/2")
	primary.do(mqttstate.Remove{Key: mqttstate.Key{VHost: "/", ClientID: "c1"}})
	primary.connect(mqttstate.Open{Key: alice, Expiry: 1})
	if bytes, writes := standby.sync(primary); bytes > 2000 || writes > 4 || primary.bodiesRead+standby.bodiesRead > 30 {
		t.Errorf("five changes: %d bytes, %d writes, %d and %d bodies read", bytes, writes, primary.bodiesRead, standby.bodiesRead)
	}
	requireEqual(t, primary, standby)

	const cursors = 10*(sessions+messages) + 32
	standby.restart()
	primary.restart()
	if bytes, writes := standby.sync(primary); bytes > cursors || writes > 0 {
		t.Errorf("after restarts: %d bytes and %d writes", bytes, writes)
	}

	standby.promote(false)
	primary.pair.Role = pair.Standby
	primary.freeze(true)
	stored := primary.Ledger().Stored
	if bytes, _ := primary.sync(standby); bytes > full/4 || primary.Ledger().Stored != stored {
		t.Errorf("after a switchover: %d of %d bytes, and %d retained messages", bytes, full, primary.Ledger().Stored-stored)
	}
	requireEqual(t, standby, primary)
	for _, c := range []*cluster{primary, standby} {
		for _, use := range c.memory.Status().Uses {
			if use.Bytes != 0 {
				t.Errorf("memory is still held: %+v", use)
			}
		}
	}
}

func TestAFirstCopyResumes(t *testing.T) {
	primary, standby := newPair(t)
	fill(primary, 0, 20000)
	for rounds := 1; ; rounds++ {
		pieces := 0
		_, err := standby.follow(primary, func() error {
			if pieces++; pieces > 10 {
				return errBroken
			}
			return nil
		})
		if err == nil && rounds > 1 {
			break
		}
		if !errors.Is(err, errBroken) || rounds > 6 {
			t.Fatalf("round %d: %v", rounds, err)
		}
	}
	requireEqual(t, primary, standby)
}

func TestANodeThatDoesNotKnowTheCursorFailsOneRound(t *testing.T) {
	primary, standby := newPair(t)
	fill(primary, 1000, 0)
	standby.sync(primary)
	primary.restart()
	primary.connect(mqttstate.Open{Key: alice, Expiry: 1})
	if _, err := standby.follow(primary, nil); err == nil {
		t.Fatal("the round succeeded without the standby's digests")
	}
	standby.sync(primary)
	requireEqual(t, primary, standby)
}

func TestTheStandbysLimitsFailTheRound(t *testing.T) {
	for name, test := range map[string]struct {
		limits mqttstate.Limits
		memory int64
		want   error
	}{
		"sessions": {mqttstate.Limits{Sessions: 9}, 1 << 30, mqttstate.ErrLimit},
		"messages": {mqttstate.Limits{RetainedMessages: 2}, 1 << 30, mqttstate.ErrRetainedLimit},
		"bytes":    {mqttstate.Limits{RetainedBytes: 1000}, 1 << 30, mqttstate.ErrRetainedLimit},
		"memory":   {mqttstate.Limits{}, 1000, budget.ErrFull},
	} {
		primary, standby := newPair(t)
		standby.limits = test.limits
		standby.memory.SetLimit(test.memory)
		fill(primary, 10, 10)
		for range 2 {
			if _, err := standby.follow(primary, nil); !errors.Is(err, test.want) {
				t.Errorf("%s: got %v, want %v", name, err, test.want)
			}
		}
		standby.limits = mqttstate.Limits{}
		standby.memory.SetLimit(1 << 30)
		standby.sync(primary)
		requireEqual(t, primary, standby)
	}
}

func TestAnEarlierFollowerChangesNothing(t *testing.T) {
	for _, counts := range [][2]int{{1, 0}, {0, 1}} {
		primary, standby := newPair(t)
		standby.do(standby.Placement())
		standby.sync(primary)
		earlier := standby.copies
		standby.freeze(true)
		standby.copies = earlier
		fill(primary, counts[0], counts[1])
		if _, err := standby.follow(primary, nil); err == nil || len(standby.contents(0)) > 0 {
			t.Errorf("the round returned %v, and the standby has %v", err, standby.contents(0))
		}
	}
}

func TestHandshakesSurviveOnlyASwitchover(t *testing.T) {
	for _, forced := range []bool{false, true} {
		primary, standby := newPair(t)
		before := primary.connect(mqttstate.Open{Key: alice, Expiry: 60})
		primary.update(before, mqttstate.Update{Receive: []mqttstate.Inbound{{PacketID: 1, Number: 1}}})
		primary.life++ // a forced recovery makes that flow stale, and the publish numbers jump
		before = primary.connect(mqttstate.Open{Key: alice, Expiry: 60})
		inbound := []mqttstate.Inbound{{PacketID: 2, Number: before.NextNumber + 1000}}
		primary.update(before, mqttstate.Update{Receive: inbound, Release: []mqttstate.Delivery{{Queue: 3, Seq: 9}}})
		standby.sync(primary)
		standby.promote(forced)

		after := standby.connect(mqttstate.Open{Key: alice, Expiry: 60})
		if after.Producer != before.Producer || after.NextNumber < inbound[0].Number+1<<30 || after.Generation < before.Generation+1<<30 {
			t.Errorf("forced %t: %+v became %+v", forced, before, after)
		}
		released := []mqttstate.Delivery{{Queue: 10, Seq: 9}}
		if forced {
			inbound, released = nil, nil
		}
		if !slices.Equal(after.Inbound, inbound) || !slices.Equal(after.Released, released) {
			t.Errorf("forced %t: the flows are %v and %v, want %v and %v", forced, after.Inbound, after.Released, inbound, released)
		}
	}
}

// claimed is a sequence number that no queue of these tests has passed, so its message never counts as removed.
const claimed = 1 << 62

// claim claims a message for a client, and returns the winning claim.
func (c *cluster) claim(id queue.ID, clientID string) queue.Claim {
	session := queue.FlowSession{Producer: queue.ProducerID{clientID[0]}, Generation: 1, ClientID: clientID}
	return *c.changeFlows(queue.FlowChange{Action: queue.FlowClaim, Session: session, Queue: id, Seq: claimed}).Claim
}

func TestClaimsSurviveOnlyASwitchover(t *testing.T) {
	for _, forced := range []bool{false, true} {
		primary, standby := newPair(t)
		primary.commit(queue.EncodeCommands(queue.Configure{Queue: 3}))
		standby.commit(queue.EncodeCommands(queue.Configure{Queue: 10}, queue.Configure{Queue: 11}))
		stale := queue.MirrorClaims{Queue: 11, Claims: []queue.Claim{{Seq: claimed}}}
		standby.commit(queue.EncodeCommands(queue.Mirroring{Epoch: standby.pair.Epoch}, stale))
		first := primary.claim(3, "alice")
		if _, writes := standby.sync(primary); writes > 0 {
			t.Errorf("an ordinary round made %d writes", writes)
		}
		primary.freeze(true)
		standby.sync(primary)
		standby.promote(forced)
		if got := standby.claim(10, "bob"); (got == first) == forced {
			t.Errorf("forced %t: the claim %+v became %+v", forced, first, got)
		}
		if got := standby.claim(11, "bob"); got.ClientID != "bob" {
			t.Errorf("forced %t: the stale claim %+v is still open", forced, got)
		}
	}
}

// FuzzPieces applies a valid round in which one piece is replaced. The next round must repair what that piece did.
func FuzzPieces(f *testing.F) {
	source := func(t testing.TB) (primary, standby *cluster) {
		primary, standby = newPair(t)
		fill(primary, 2, 2)
		primary.freeze(true)
		return primary, standby
	}
	run := func(primary, standby *cluster, edit func(n uint8, piece []byte) []byte) {
		ctx, n := context.Background(), uint8(0)
		for i, part := range primary.parts {
			receiver := standby.parts[i].Copy(standby.pair)
			cursor, _ := receiver.Cursor(ctx)
			changes, err := part.Read(ctx, primary.pair, cursor)
			if err != nil {
				primary.t.Fatal(err)
			}
			if changes.Send(ctx, func(piece []byte) error { n++; return receiver.Apply(ctx, edit(n, piece)) }) == nil {
				_ = receiver.Finish(ctx) // a replaced piece may make it fail
			}
			changes.Close()
		}
	}
	primary, standby := source(f)
	run(primary, standby, func(n uint8, piece []byte) []byte {
		f.Add(n, slices.Clone(piece))
		f.Add(n, slices.Clone(piece[:len(piece)-1]))
		return piece
	})
	f.Fuzz(func(t *testing.T, at uint8, replacement []byte) {
		primary, standby := source(t)
		run(primary, standby, func(n uint8, piece []byte) []byte {
			if n == at {
				return replacement
			}
			return piece
		})
		standby.restart()
		standby.sync(primary)
		requireEqual(t, primary, standby)
	})
}

func FuzzCursor(f *testing.F) {
	f.Add([]byte{1, 0})
	f.Add([]byte{1, 1, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10})
	f.Add([]byte{2, 1, 2, 3, 4, 5, 6, 7, 8})
	f.Fuzz(func(t *testing.T, cursor []byte) {
		primary, standby := newPair(t)
		fill(primary, 2, 2)
		for _, part := range primary.parts {
			if changes, err := part.Read(t.Context(), primary.pair, cursor); err == nil {
				_ = changes.Send(t.Context(), func([]byte) error { return nil }) // fails for an unknown sum
				changes.Close()
			}
		}
		_, _ = ServeScan(primary, cursor) // must not panic
		standby.sync(primary)
		requireEqual(t, primary, standby)
	})
}
