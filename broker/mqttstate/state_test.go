package mqttstate

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"
)

var (
	alice = Key{"/", "alice"}
	bob   = Key{"/", "bob"}
)

// machine encodes, decodes and applies one command at a time.
type machine struct {
	*State
	t           *testing.T
	header      Header
	effects     Effects // effects of the last command
	connections int
}

func newMachine(t *testing.T) *machine {
	return &machine{State: New(), t: t, header: Header{Now: time.UnixMilli(1e12), Process: Process{"a", 1}, Limits: Limits{}.WithDefaults()}}
}

func (m *machine) try(c Command) (Result, error) {
	m.t.Helper()
	b, err := DecodeBatch(AppendCommand(AppendHeader(nil, m.header), c))
	if err != nil {
		m.t.Fatal(err)
	}
	var outcomes []Outcome
	outcomes, m.effects = m.Apply(b, func(name string) bool { return name != "missing" })
	return outcomes[0].Result, outcomes[0].Err
}

func (m *machine) do(c Command) Result {
	m.t.Helper()
	r, err := m.try(c)
	if err != nil {
		m.t.Fatalf("%+v: %v", c, err)
	}
	return r
}

func (m *machine) refuse(c Command, want error) {
	m.t.Helper()
	before := m.Snapshot()
	if _, err := m.try(c); !errors.Is(err, want) {
		m.t.Fatalf("%T: got %v, want %v", c, err, want)
	}
	if !slices.Equal(before, m.Snapshot()) {
		m.t.Fatalf("a refused %T changed the state", c)
	}
}

func (m *machine) open(o Open) *Session {
	m.t.Helper()
	m.connections++
	o.Connection = fmt.Sprint("c", m.connections)
	return m.do(o).Session
}

func (m *machine) wait(seconds int) {
	m.header.Now = m.header.Now.Add(time.Duration(seconds) * time.Second)
	m.do(Expire{})
}

func (m *machine) deleted(name string) bool {
	return slices.Contains(m.effects.Delete, QueueRef{"/", name})
}

func willWithDelay(seconds uint32) *Will {
	return &Will{Message: Message{Topic: "status", Payload: []byte("offline")}, Delay: seconds}
}

func TestTakeoverResumesTheSessionAndFencesTheOldOwner(t *testing.T) {
	m := newMachine(t)
	old := m.open(Open{Key: alice, Expiry: 60})
	m.do(Update{Key: alice, Generation: old.Generation, Receive: []Inbound{{7, 1}, {3, 2}}, Release: []Delivery{{9, 5}, {9, 4}, {8, 9}, {9, 6}},
		Pin: []Pinned{{Delivery{9, 4}, 2}, {Delivery{9, 6}, 2}, {Delivery{9, 7}, 1}}})
	m.do(Update{Key: alice, Generation: old.Generation, Forget: []uint16{3}, Complete: []Delivery{{9, 6}}, CompleteBelow: Delivery{9, 5}})

	m.header.Process = Process{"b", 1}
	r := m.do(Open{Key: alice, Connection: "new", Expiry: 60})
	want := &Session{Key: alice, Generation: r.Session.Generation, Producer: old.Producer, Owner: Owner{Process{"b", 1}, "new"}, Expiry: 60,
		NextNumber: 3, Inbound: []Inbound{{7, 1}}, Released: []Delivery{{9, 5}}, Pinned: []Pinned{{Delivery{9, 7}, 1}}}
	if !r.Resumed || !reflect.DeepEqual(r.Session, want) {
		t.Errorf("resumed %v: %+v, want %+v", r.Resumed, r.Session, want)
	}
	if want := (Effects{Evictions: []Eviction{{alice, Process{"a", 1}, "c1", TakenOver}}}); !reflect.DeepEqual(m.effects, want) {
		t.Errorf("effects %+v, want %+v", m.effects, want)
	}
	m.refuse(Update{Key: alice, Generation: old.Generation, Forget: []uint16{7}}, ErrFenced)
	m.refuse(Close{Key: alice, Generation: old.Generation}, ErrFenced)
	m.refuse(Claim{Key: alice, Generation: old.Generation}, ErrFenced)
	state := Message{Topic: "state", Payload: []byte("x"), ClientID: alice.ClientID}
	m.refuse(Retain{VHost: "/", Message: state, Generation: old.Generation}, ErrFenced)
	m.do(Retain{VHost: "/", Message: state, Generation: r.Session.Generation})
	m.refuse(Open{Key: alice, Connection: "late", IfAbsent: true}, ErrFenced)
	m.refuse(Abort{alice, "c1"}, nil)

	if clean := m.open(Open{Key: alice, CleanStart: true}); clean.Producer == old.Producer || clean.Inbound != nil || !m.deleted(QueueName("alice")) {
		t.Errorf("after a clean start: %+v, effects %+v", clean, m.effects)
	}
}

func TestWillMessageTimingForEachKindOfDisconnect(t *testing.T) {
	closed := func(m *machine, s *Session) { m.do(Close{Key: alice, Generation: s.Generation}) }
	resume := func(m *machine, _ *Session) { m.open(Open{Key: alice, Expiry: 600}) }
	const never = -1
	for _, c := range []struct {
		name          string
		expiry, delay uint32
		event         func(*machine, *Session)
		after         int // seconds
	}{
		{"a lost connection", 60, 0, closed, 0},
		{"a delay", 60, 10, closed, 10},
		{"a delay in a session that never expires", NeverExpires, 10, closed, 10},
		{"the end of the session comes first", 5, 10, closed, 5},
		{"a session that ends with its connection", 0, 10, closed, 0},
		{"a normal disconnect", 60, 0, func(m *machine, s *Session) { m.do(Close{Key: alice, Generation: s.Generation, DropWill: true}) }, never},
		{"a shortened expiry", 60, 10, func(m *machine, s *Session) {
			m.do(Close{Key: alice, Generation: s.Generation, Expiry: new(uint32(2))})
		}, 2},
		{"an aborted open", 60, 0, func(m *machine, s *Session) { m.do(Abort{alice, s.Owner.Connection}) }, never},
		{"a repeated open", 60, 0, func(m *machine, s *Session) { m.do(Open{Key: alice, Connection: s.Owner.Connection}) }, never},
		{"a dead process", 60, 10, func(m *machine, s *Session) { m.do(Abandon{s.Owner.Process}) }, 10},
		{"another dead process", 60, 0, func(m *machine, _ *Session) { m.do(Abandon{Process{"a", 2}}) }, never},
		{"a takeover", 60, 0, resume, 0},
		{"a takeover with a delay", 60, 10, resume, never},
		{"a clean takeover with a delay", 60, 10, func(m *machine, _ *Session) { m.open(Open{Key: alice, CleanStart: true}) }, 0},
		{"a reconnect in time", 60, 10, func(m *machine, s *Session) { closed(m, s); m.wait(9); resume(m, s) }, never},
		{"a late reconnect before Expire has run", 60, 10, func(m *machine, s *Session) {
			closed(m, s)
			m.header.Now = m.header.Now.Add(10 * time.Second)
			resume(m, s)
		}, 0},
		{"a removal", 60, 10, func(m *machine, _ *Session) { m.do(Remove{alice}) }, 0},
		{"a deleted virtual host", 60, 0, func(m *machine, _ *Session) { m.DeleteVHost("/") }, never},
	} {
		m := newMachine(t)
		c.event(m, m.open(Open{Key: alice, Expiry: c.expiry, Will: willWithDelay(c.delay)}))
		got := never
		for second := range 100 {
			if got == never && m.HasPendingWill(alice) {
				got = second
			}
			m.wait(1)
		}
		if got != c.after || m.Stats().PendingWills > 1 {
			t.Errorf("%s: %d wills, released after %d s, want %d s", c.name, m.Stats().PendingWills, got, c.after)
		}
	}
}

func TestTriggeredWillMessageIsRetainedUnlessTheRetainedStoreIsFull(t *testing.T) {
	m := newMachine(t)
	m.header.Limits.RetainedMessages = 1
	for _, k := range []Key{alice, bob} {
		m.open(Open{Key: k, Will: &Will{Message: Message{Topic: k.ClientID, Payload: []byte("offline")}, Retain: true}})
	}
	m.do(Abandon{m.header.Process})
	wills := slices.Collect(m.PendingWills(0))
	if m.findRetained("/", "alice") == nil || len(wills) != 2 || wills[0].NotRetained || !wills[1].NotRetained {
		t.Fatalf("wills %+v, stats %+v", wills, m.Stats())
	}
	if stamp := m.WillStamp(wills[1]); stamp.Floor != wills[0].ID || stamp.Number != wills[1].ID {
		t.Errorf("stamp %+v while will %d is pending", stamp, wills[0].ID)
	}
	m.do(WillsPublished{[]uint64{wills[0].ID}})
	if m.HasPendingWill(alice) || m.WillStamp(wills[1]).Floor != wills[1].ID {
		t.Errorf("the published will is still pending")
	}
}

func TestSessionExpiryRemovesQueuesAndSharedSubscriptions(t *testing.T) {
	m := newMachine(t)
	sub := Share{Name: "g", Filter: "a/#"}
	for i, k := range []Key{alice, bob} {
		s := m.open(Open{Key: k, Expiry: uint32(10 + i)})
		m.do(Update{Key: k, Generation: s.Generation, Join: []Share{sub, sub}})
		m.do(Update{Key: k, Generation: s.Generation, Join: []Share{{"g", "a/#", 1, 2}}})
	}
	m.wait(100) // connected sessions do not expire
	m.do(Abandon{m.header.Process})
	m.wait(9)
	if m.Members("/", "g", "a/#") != 2 || m.Due(m.header.Now) {
		t.Fatalf("before the expiry: %+v", m.Stats())
	}
	m.wait(1)
	if m.Has(alice) || !m.deleted(QueueName("alice")) || m.deleted(ShareQueueName("g", "a/#")) {
		t.Fatalf("after the first expiry: %+v", m.effects)
	}
	m.wait(1)
	if m.Stats() != (Stats{}) || !m.deleted(ShareQueueName("g", "a/#")) {
		t.Fatalf("after the last expiry: %+v, %+v", m.Stats(), m.effects)
	}
}

func TestSharedSubscriptionMessageGoesToTheFirstSessionToClaimIt(t *testing.T) {
	m := newMachine(t)
	generations := make(map[Key]uint64)
	for _, k := range []Key{alice, bob} {
		generations[k] = m.open(Open{Key: k, Expiry: 60}).Generation
		m.do(Update{Key: k, Generation: generations[k], Join: []Share{{Name: "g", Filter: "f"}}})
	}
	claim := func(k Key, seq uint64) Handover {
		return m.do(Claim{k, generations[k], "g", "f", Delivery{1, seq}}).Handover
	}
	first := claim(alice, 1)
	if again := claim(bob, 1); again != first || first.ClientID != "alice" || first.Ended {
		t.Fatalf("claims %+v and %+v", first, again)
	}
	if second := claim(bob, 2).Stamp; second.Floor != first.Stamp.Number || second.Number <= first.Stamp.Number {
		t.Errorf("stamp %+v after %+v", second, first.Stamp)
	}
	m.open(Open{Key: alice, CleanStart: true})
	if !claim(bob, 1).Ended {
		t.Error("the claim passed to a later session with the same client ID")
	}

	// The producer ID must change as the count approaches maxClaims. Before the change, Floor must not pass the first claim's number.
	m.shares[shareKey{"/", "g", "f"}].issued = maxClaims - 5
	for seq := uint64(3); seq < 20; seq++ {
		if s := claim(bob, seq).Stamp; s.Producer == first.Stamp.Producer && (s.Floor > first.Stamp.Number || seq > 10) {
			t.Fatalf("stamp %+v while %+v is open", s, first.Stamp)
		}
		m.do(Unclaim{"/", "g", "f", Delivery{1, seq}})
	}
	if n := len(m.shares[shareKey{"/", "g", "f"}].claims); n != 2 {
		t.Errorf("%d claims remain, want 2", n)
	}
}

func TestLimits(t *testing.T) {
	m := newMachine(t)
	m.header.Limits = Limits{Sessions: 1, WillBytes: 10, RetainedMessages: 2, RetainedBytes: 10}
	retain := func(topic string, size int) Retain {
		return Retain{VHost: "/", Message: Message{Topic: topic, Payload: make([]byte, size)}}
	}
	m.do(retain("a", 4))
	m.refuse(retain("b", 5), ErrRetainedLimit)
	m.do(retain("b", 1))
	m.refuse(retain("c", 1), ErrRetainedLimit)
	m.do(retain("b", 4))
	m.refuse(retain("b", MaxMessageBytes), ErrTooLarge)
	m.refuse(retain("+", 1), ErrInvalid)
	m.refuse(Retain{VHost: "missing", Message: Message{Topic: "a"}}, ErrNoVHost)
	if !m.do(retain("a", 0)).Removed || m.do(retain("a", 0)).Removed {
		t.Error("clearing does not report whether there was a message")
	}

	m.refuse(Open{Key: alice, Connection: "c", Will: willWithDelay(0)}, ErrLimit)
	m.refuse(Open{Key: Key{"/", strings.Repeat("x", MaxClientIDLength+1)}, Connection: "c"}, ErrInvalid)
	m.refuse(Open{Key: Key{"missing", "x"}, Connection: "c"}, ErrNoVHost)
	m.open(Open{Key: alice})
	m.refuse(Open{Key: bob, Connection: "c"}, ErrLimit)
	u := Update{Key: alice, Generation: m.open(Open{Key: alice}).Generation, Receive: []Inbound{{1, 1}}}
	for i := range MaxShares + 1 {
		u.Join = append(u.Join, Share{Name: fmt.Sprint(i), Filter: "f"})
	}
	m.refuse(u, ErrLimit)
	u.Join = []Share{{Name: "a/b", Filter: "f"}}
	m.refuse(u, ErrInvalid)
	u.Join = nil
	for i := range MaxInFlight + 1 {
		u.Release = append(u.Release, Delivery{1, uint64(i)})
	}
	m.refuse(u, ErrLimit)
}

// readOnly is a Store that counts its reads.
type readOnly struct {
	Store
	state *State
	reads int
}

func (r *readOnly) Read(read func(*State)) { r.reads++; read(r.state) }

func TestRetainedMessagesAreMatchedInBatchesAndExpire(t *testing.T) {
	m := newMachine(t)
	for i := range 3 * matchPiece {
		m.do(Retain{VHost: "/", Message: Message{Topic: fmt.Sprint("t/", i), Payload: []byte("x"), Expiry: uint32(i % 2 * 10)}})
	}
	m.do(Retain{VHost: "other", Message: Message{Topic: "t/x", Payload: []byte("x")}})
	store := &readOnly{state: m.State}
	count := func(now time.Time) int { return len(slices.Collect(MatchRetained(store, "/", "t/+", now))) }
	if n := count(m.header.Now); n != 3*matchPiece || store.reads != 3 {
		t.Errorf("%d messages in %d reads", n, store.reads)
	}
	if n := count(m.header.Now.Add(10 * time.Second)); n != 3*matchPiece/2 {
		t.Errorf("%d messages after half of them have expired", n)
	}
	m.wait(10)
	if m.Stats().RetainedMessages != 3*matchPiece/2+1 {
		t.Errorf("after Expire: %+v", m.Stats())
	}
}

func TestForcedRecoveryNeverReusesMessageNumbersOrSessionGenerations(t *testing.T) {
	m := newMachine(t)
	m.Recover()
	if m.Snapshot() != nil {
		t.Fatal("recovery made an unused state non-empty")
	}
	before := m.open(Open{Key: alice, Expiry: 60})
	m.Recover()
	if now := m.open(Open{Key: alice, Expiry: 60}); now.NextNumber < before.NextNumber+1<<32 || now.Generation < before.Generation+1<<32 {
		t.Errorf("%+v after %+v", now, before)
	}
}

func TestQueueNamesStayWithinTheLengthLimit(t *testing.T) {
	long := strings.Repeat("é", 127)
	names := []string{QueueName(strings.Repeat("x", MaxClientIDLength)), ShareQueueName(long, "a"), ShareQueueName(long, "b"), ShareQueueName("g", "a\nb"), ShareQueueName("g", "ab")}
	for i, name := range names {
		if len(name) > 255 || !utf8.ValidString(name) || strings.Contains(name, "\n") || slices.Index(names, name) != i {
			t.Errorf("name %q", name)
		}
	}
}
