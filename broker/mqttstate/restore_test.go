package mqttstate

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/statefields"
)

func TestRetainedMessageRestoreKeepsTimestampAndHonorsOverwriteFlag(t *testing.T) {
	m := newMachine(t)
	stored := func() *Retained { return m.findRetained("/", "t") }
	r := RestoreRetained{VHost: "/", Retained: Retained{Message{Topic: "t", Payload: []byte("old"), Expiry: 60}, time.UnixMilli(5000)}}
	if first, again := m.do(r), m.do(r); first.Kept || again.Kept || !stored().ExpiresAt().Equal(time.UnixMilli(65000)) {
		t.Fatalf("restored twice: %+v", stored())
	}
	m.do(Retain{VHost: "/", Message: Message{Topic: "t", Payload: []byte("new")}})
	if !m.do(r).Kept || string(stored().Payload) != "new" {
		t.Errorf("without Overwrite: %+v", stored())
	}
	if r.Overwrite = true; m.do(r).Kept || string(stored().Payload) != "old" {
		t.Errorf("with Overwrite: %+v", stored())
	}
	r.Retained.Payload = nil
	m.refuse(r, ErrInvalid)
}

func TestRestoredSessionIsResumableAndOverwritesOnlyOnRequest(t *testing.T) {
	m, key := newMachine(t), Key{"/", "c"}
	r := RestoreSession{Key: key, User: "u", Expiry: NeverExpires, HasQueue: true, Shares: []Share{{Name: "g", Filter: "a/#"}}}
	if first, again := m.do(r), m.do(r); first.Kept || again.Kept {
		t.Error("an equal session counts as kept")
	}
	opened := m.do(Open{Key: key, Connection: "1", User: "other", Expiry: 9})
	if s := opened.Session; !opened.Resumed || !s.HasQueue || !slices.Equal(s.Shares, r.Shares) {
		t.Fatalf("connecting after the restore: %+v", s)
	}
	if !m.do(r).Kept || !m.find(key).Connected() {
		t.Error("a session was replaced without Overwrite")
	}
	r.Overwrite = true
	m.do(r)
	if s := m.find(key); s.Connected() || s.User != "u" || s.Producer == opened.Session.Producer || m.Members("/", "g", "a/#") != 1 || m.deleted(QueueName("c")) {
		t.Errorf("with Overwrite: %+v", s)
	}
	r.Shares = []Share{{Name: "a/b", Filter: "x"}}
	m.refuse(r, ErrInvalid)
}

// This test is like TestReplicasAgree, but includes the restore commands. Adding them there would change that test's fixed checksum.
func TestReplicasAgreeOnRestores(t *testing.T) {
	rng, a, b := rand.New(rand.NewPCG(1, 2)), New(), New()
	fields := statefields.NewWalker(t, statefields.Snapshot)
	for step := range 1000 {
		batch, key, overwrite := randomBatch(rng, a, step), Key{pick(rng, "/", "v"), pick(rng, "a", "b")}, rng.IntN(2) == 0
		batch.Commands = append(batch.Commands, pick[Command](rng,
			RestoreRetained{key.VHost, Retained{Message{Topic: key.ClientID, Payload: []byte("r"), Expiry: 3}, batch.Now}, overwrite},
			RestoreSession{key, "user", pick(rng, 5, NeverExpires), pick(rng, time.Time{}, batch.Now), true, []Share{{Name: "g", Filter: "f"}}, overwrite,
				pick(rng, nil, (&Session{NextNumber: 3, Inbound: []Inbound{{1, 2}}, Released: []Delivery{{4, 5}}, Replay: []ReplayNote{{6, "n"}}}).Exchanges())}))
		decoded, err := DecodeBatch(encodeBatch(batch))
		if err != nil || !decoded.Restores() {
			t.Fatalf("step %d: %+v, %v", step, decoded, err)
		}
		a.Apply(batch, anyVHost)
		b.Apply(decoded, anyVHost)
		b = restored(t, b)
		fields.RequireEqual(b, a)
		if !slices.Equal(a.Snapshot(), b.Snapshot()) {
			t.Fatalf("step %d: the snapshots differ", step)
		}
	}
}
