package queue

import (
	"maps"
	"testing"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/broker/level"
)

// ownedSize returns the body size that the test gives to all of one owner's messages. The queue estimates a message's size as the average
// of its run. A run has a single owner, so one size per owner makes that estimate exact.
func ownedSize(o Owner) int { return 7 * int(o) }

// drawOwner assigns an owner to some messages, once the group's level supports owners.
func (s *script) drawOwner(m *sentMessage, full *Message) {
	if s.model.level < level.Third {
		return
	}
	if m.owner = Owner(rapid.IntRange(0, 2).Draw(s.t, "owner")); m.owner != 0 {
		m.size = ownedSize(m.owner)
		full.Body, full.Extensions = make([]byte, m.size), full.Extensions.AppendOwner(m.owner)
	}
}

func (m *model) noteOwners(index uint64, sent []sentMessage, ordinals []uint32) {
	if m.owners == nil {
		m.owners = make(map[Ref]Owner)
	}
	for i := range sent {
		m.owners[Ref{Index: index, Ordinal: ordinals[i]}] = sent[i].owner
	}
}

func (m *model) checkOwners(t rapid.TB, s *State) {
	t.Helper()
	want := make(map[Owner]uint64)
	add := func(ref Ref) {
		if o := m.owners[ref]; o != 0 {
			want[o] += uint64(ownedSize(o))
		}
	}
	for _, q := range m.queues {
		for _, msg := range q.live {
			add(msg.ref)
		}
		for _, it := range q.scheduled.messages {
			add(it.Ref)
		}
		for _, letter := range q.dead {
			add(letter.Ref)
		}
	}
	if got := s.Usage().Owners; !maps.Equal(got, want) {
		t.Fatalf("bytes by owner are %v, want %v", got, want)
	}
}

func TestUserStorageUsageReturnsToZeroAfterAcks(t *testing.T) {
	var b Builder
	for i, size := range []int{1, 100, 10, 1000} {
		b.Add([]ID{1, 2}, &Message{TTL: NoTTL, Body: make([]byte, size), Extensions: Extensions(nil).AppendOwner(Owner(1 + i/3))})
	}
	commands, err := Decode(b.Seal(Session{Incarnation: 1, Epoch: 1}, 1))
	if err != nil {
		t.Fatal(err)
	}
	s := NewState()
	s.Apply(Entry{Index: 1, Commands: append(commands, Configure{Queue: 1, Settings: Settings{VHost: "v"}}, Configure{Queue: 2, Settings: Settings{VHost: "v"}})})
	if s = restored(t, s); s.Level() != level.Third {
		t.Errorf("a state with owners is at level %d", s.Level())
	}
	if u := s.Usage(); u.VHosts["v"] != 2222 || !maps.Equal(u.Owners, map[Owner]uint64{1: 222, 2: 2000}) {
		t.Errorf("usage: %v", u)
	}
	s.Apply(Entry{Index: 2, Commands: []Command{
		Forget{Queue: 2}, Settle{Queue: 1, Kind: Ack, Ranges: []Range{{First: 2, Last: 2}, {First: 1, Last: 1}, {First: 3, Last: 3}}, Bytes: 111},
	}})
	if u := s.Usage(); u.VHosts["v"] != 1000 || !maps.Equal(u.Owners, map[Owner]uint64{2: 1000}) {
		t.Errorf("usage after acknowledgements: %v", u)
	}
}
