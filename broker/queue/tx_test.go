package queue

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
)

var (
	txFirst   = TxID{Session{7, 1}, 1}
	txPrimary = []TxTarget{{Group: 2}}
	txAckOne  = []TxSettlement{{Queue: 1, Outcome: TxAck, Ranges: []Range{{First: 1, Last: 1}}, Bytes: 1}}
)

// preparedState returns a state whose queue has a length limit of 3. A transaction in entry 3 has locked one message and prepared two more.
func preparedState(t testing.TB) *State {
	s := NewState()
	for i, batch := range [][]byte{
		EncodeCommands(Configure{Queue: 1, Settings: Settings{MaxLength: Limit{Set: true, N: 3}, Overflow: RejectPublish}}),
		EncodeMixed(carriedBodies("a"), Tx{Step: TxCommit, ID: TxID{Session{6, 1}, 1}, Peers: txPrimary}),
		EncodeMixed(carriedBodies("b", "c"), Tx{Step: TxPrepare, ID: txFirst, Peers: txPrimary, Settlements: txAckOne}),
	} {
		s.Apply(decoded(t, uint64(i+1), time.Unix(1, 0), batch))
	}
	if s.PreparedCount() != 1 {
		t.Fatal("the part was not prepared")
	}
	return s
}

func TestPreparedMessagesReserveQueueCapacity(t *testing.T) {
	s := preparedState(t)
	var b Builder
	b.Add([]ID{1}, &Message{TTL: NoTTL})
	if a, _ := s.Apply(decoded(t, 4, time.Unix(1, 0), b.Seal(Session{1, 1}, 1))); len(a[0].Refused) != 1 {
		t.Errorf("a publish took reserved room: %+v", a[0])
	}
	s.Apply(decoded(t, 5, time.Unix(1, 0), EncodeCommands(Tx{Step: TxAbort, ID: txFirst, Refusal: TxRefusal{Reason: TxTimedOut}})))
	b.Add([]ID{1}, &Message{TTL: NoTTL})
	if a, _ := s.Apply(decoded(t, 6, time.Unix(1, 0), b.Seal(Session{1, 1}, 2))); len(a[0].Refused) != 0 {
		t.Errorf("the abort freed no room: %+v", a[0])
	}
}

func TestPreparedTransactionCannotFinishWithoutItsMessages(t *testing.T) {
	s := preparedState(t)
	if a, _ := s.Apply(decoded(t, 4, time.Unix(1, 0), EncodeCommands(Tx{Step: TxFinish, ID: txFirst}))); a[0].Tx.Status != TxPrepared {
		t.Errorf("the result is %+v", a[0].Tx)
	}
}

func TestATransactionCannotSettleAMessageTwice(t *testing.T) {
	s := preparedState(t)
	s.Apply(decoded(t, 4, time.Unix(1, 0), EncodeCommands(Tx{Step: TxAbort, ID: txFirst, Refusal: TxRefusal{Reason: TxTimedOut}})))
	twice := Tx{Step: TxCommit, ID: TxID{Session{7, 1}, 2}, Settlements: slices.Concat(txAckOne, txAckOne)}
	if a, _ := s.Apply(decoded(t, 5, time.Unix(1, 0), EncodeCommands(twice))); a[0].Tx.Refusal.Reason != TxRedelivered {
		t.Errorf("the result is %+v", a[0].Tx)
	}
}

func TestForcedRecoveryDropsAPreparedTransactionWithLostMessages(t *testing.T) {
	s := preparedState(t)
	s.Apply(decoded(t, 4, time.Unix(1, 0), EncodeCommands(s.Settling(map[uint64][]uint32{3: nil})...)))
	if s.PreparedCount() != 0 || s.Queue(1).tx != nil || s.Queue(1).Messages() != 1 {
		t.Errorf("%d prepared parts and %d messages remain", s.PreparedCount(), s.Queue(1).Messages())
	}
}

func FuzzTransactions(f *testing.F) {
	f.Add(preparedState(f).AppendSnapshot(nil), EncodeCommands(Tx{Step: TxFinish, ID: txFirst, Floor: 1}), carriedBodies("b", "c"))
	f.Add(NewState().AppendSnapshot(nil), EncodeCommands(Tx{Step: TxPrepare, ID: txFirst, Finished: []uint64{4}, Peers: txPrimary, Settlements: txAckOne}), []byte{})
	f.Fuzz(func(t *testing.T, snapshot, command, messages []byte) {
		s, err := RestoreState(snapshot)
		if err != nil {
			s = preparedState(t)
		} else if again := s.AppendSnapshot(nil); !bytes.Equal(again, snapshot) {
			t.Fatalf("% x\ncame back as\n% x", snapshot, again)
		}
		c, err := DecodeTx(command, messages)
		if err != nil {
			return
		}
		if again := EncodeCommands(c); !bytes.Equal(again, command) {
			t.Fatalf("% x\ncame back as\n% x", command, again)
		}
		if len(c.Settlements) > 0 && s.Totals().Messages > 1<<16 {
			return // too slow for fuzzing: settlements are checked message by message
		}
		if a, _ := s.Apply(decoded(t, highest, time.Unix(1, 0), EncodeMixed(messages, c))); a[0].Tx.Status == 0 {
			t.Fatalf("%+v has no result", c)
		}
	})
}

func TestPreparedMessagesCountAsStoredBytes(t *testing.T) {
	if got := preparedState(t).Usage().VHosts[""]; got != 3 {
		t.Errorf("%d bytes are stored, want 1 in the queue and 2 prepared", got)
	}
}

func TestPreparedTransactionsCountTowardPerUserStorageUsage(t *testing.T) {
	owner := OwnerOf("guest")
	var b Builder
	b.Add([]ID{1, 2}, &Message{TTL: NoTTL, Body: []byte("abc"), Extensions: Extensions(nil).AppendOwner(owner)})
	s := NewState()
	s.Apply(decoded(t, 1, time.Unix(1, 0), EncodeMixed(b.SealCarried(), Tx{Step: TxPrepare, ID: txFirst, Peers: txPrimary})))
	restored, err := RestoreState(s.AppendSnapshot(nil))
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range []*State{s, restored} {
		if got := s.Usage().Owners[owner]; got != 6 {
			t.Errorf("the owner has %d bytes, want 3 in each of 2 queues", got)
		}
		s.Apply(decoded(t, 2, time.Unix(1, 0), EncodeCommands(Tx{Step: TxAbort, ID: txFirst, Refusal: TxRefusal{Reason: TxTimedOut}})))
		if got := s.Usage().Owners; len(got) > 0 {
			t.Errorf("after the abort, the owners have %v", got)
		}
	}
}

// A delete with if-empty must count prepared messages. Their transaction may already have committed on the primary, so deleting the queue
// would lose them.
func TestAQueueWithPreparedMessagesIsNotEmpty(t *testing.T) {
	s := preparedState(t)
	seal := Seal{Queue: 1, IfEmpty: true, Held: []Range{{First: 1, Last: 1}}}
	if a, _ := s.Apply(decoded(t, 4, time.Unix(1, 0), EncodeCommands(seal))); a[0].Count != 2 || s.Queue(1).sealed {
		t.Errorf("sealed: %v, with %d messages", s.Queue(1).sealed, a[0].Count)
	}
}

func TestLostMessagesOfAPreparedTransactionAreCountedOnce(t *testing.T) {
	for as, removing := range map[Counter]func(*State, map[uint64][]uint32) []Command{
		DiscardedCorrupt: (*State).SettlingCorrupt, DiscardedInRecovery: (*State).Settling,
	} {
		s, lost := preparedState(t), map[uint64][]uint32{3: nil}
		if c := removing(s, lost)[0].(Tx); c.Step != TxAbort {
			t.Errorf("step %d is proposed below level 4", c.Step)
		}
		s.Apply(decoded(t, 4, time.Unix(1, 0), EncodeCommands(Level{Level: level.Fourth})))
		batch := EncodeCommands(removing(s, lost)...)
		s.Apply(decoded(t, 5, time.Unix(1, 0), batch))
		s.Apply(decoded(t, 6, time.Unix(1, 0), batch))
		s, err := RestoreState(s.AppendSnapshot(nil))
		if err != nil {
			t.Fatal(err)
		}
		if c := s.Queue(1).counts; c[as] != 2 || c[CountStored] != 3 || s.PreparedCount() != 0 {
			t.Errorf("%s: %d of %d stored messages, want 2 of 3; %d parts remain", as.Reason(), c[as], c[CountStored], s.PreparedCount())
		}
	}
}
