package promotion

import (
	"strings"
	"testing"
	"time"
)

func second(n int) time.Time { return time.Unix(int64(1000+n), 0) }

// example returns a history with the recovery point 10. m1 and m2 wait in queue a, m3 was acknowledged, m4 was moved to queue b as m5 after
// the recovery point, and m6 was published after it.
func example() *history {
	h := &history{began: second(0), messages: map[string]*message{}}
	for _, m := range []*message{
		{id: "m1", token: "m1", queue: "a", sent: second(1), confirmed: second(2)},
		{id: "m2", token: "m2", queue: "a", sent: second(3), confirmed: second(4)},
		{id: "m3", token: "m3", queue: "a", sent: second(5), confirmed: second(5), settling: second(6), consumed: true},
		{id: "m4", token: "m4", queue: "a", sent: second(6), confirmed: second(6), settling: second(12)},
		{id: "m5", token: "m4", queue: "b", sent: second(11), confirmed: second(11)},
		{id: "m6", token: "m6", queue: "a", sent: second(13), confirmed: second(13)},
	} {
		h.messages[m.id] = m
	}
	h.observePrimary(holding("m1 m2 m4", ""), second(7), second(8))
	return h
}

func holding(a, b string) Contents {
	c := Contents{"a": nil, "b": nil}
	for queue, ids := range map[string]string{"a": a, "b": b} {
		for id := range strings.FieldsSeq(ids) {
			c[queue] = append(c[queue], Stored{ID: id, Queued: true})
		}
	}
	return c
}

func expectViolations(t *testing.T, h *history, want string) {
	t.Helper()
	var kinds []string
	for _, v := range h.found {
		kind, _, _ := strings.Cut(v, ":")
		kinds = append(kinds, kind)
	}
	if got := strings.Join(kinds, " "); got != want {
		t.Errorf("found %q, want %q", h.found, want)
	}
}

func TestCheckOfAForcedPromotion(t *testing.T) {
	for _, c := range []struct{ name, a, b, want string }{
		{"as of the recovery point", "m1 m2 m4", "", ""},
		{"token in both", "m1 m2 m4", "m5", ""},
		{"later than the recovery point", "m1 m2 m6", "m5", ""},
		{"dead-lettered", "m2 m4", "m1", ""},
		{"lost", "m1 m4", "", "lost"},
		{"resurrected", "m1 m2 m3 m4", "", "resurrected"},
		{"reordered", "m2 m1 m4", "", "reordered"},
		{"token in neither", "m1 m2", "", "in-neither"},
		{"duplicate", "m1 m2 m2 m4", "", "duplicate"},
		{"never published", "m1 m2 m4 m9", "", "unexpected"},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := example()
			h.check(promoted{forced: true, point: second(10), contents: holding(c.a, c.b)})
			expectViolations(t, h, c.want)
			if s := h.stats; s.Present != 2 || s.Gone != 1 || s.Tokens != 1 {
				t.Errorf("checked %+v, want 2 present messages, 1 that is gone and 1 token", s)
			}
		})
	}
}

func TestAnUnderstatedLagIsFound(t *testing.T) {
	h := example()
	h.claim(second(14), "east")
	h.check(promoted{forced: true, point: second(10), contents: holding("m1 m2", "m5")})
	expectViolations(t, h, "lost")
}

func TestCheckOfASwitchover(t *testing.T) {
	for _, c := range []struct {
		a      string
		opened int
		want   string
	}{{"m1 m2 m6", 14, ""}, {"m1 m2", 14, "lost"}, {"m1 m2 m6", 12, "two-primaries"}} {
		h := example()
		h.check(promoted{point: second(20), opened: second(c.opened), contents: holding(c.a, "m5")})
		expectViolations(t, h, c.want)
	}
}

func TestTheHistoryContinuesWithThePromotedMessages(t *testing.T) {
	h := example()
	h.carryOver(promoted{forced: true, contents: holding("m1 m2 m4", "")}, second(20))
	h.deliver("a", "m1", true)
	expectViolations(t, h, "")
	h.deliver("a", "m2", false)
	h.deliver("a", "m6", true)
	h.check(promoted{point: second(30), opened: second(29), contents: holding("m1 m2", "")})
	expectViolations(t, h, "unflagged unexpected lost")
}

func TestACampaignThatCheckedNothingIsNotCovered(t *testing.T) {
	s := Stats{Forced: 1, Present: 1, Gone: 1, Ordered: 1, Tokens: 1, Lags: 1, Ledgers: 1, Moves: 1, TakenIDs: 1, FreeIDs: 1}
	if s.Covered() == nil {
		t.Error("a forced promotion without a checked flag counts as covered")
	}
	s.Add(Stats{Flags: 1})
	if err := s.Covered(); err != nil {
		t.Error(err)
	}
}
