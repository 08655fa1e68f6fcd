package operator

import (
	"errors"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/chaos/promotion"
)

func TestLedgerReportsALossUnlessEveryClusterThatHadTheMessageIsExcused(t *testing.T) {
	all, copied := func(*message) bool { return true }, promotion.Contents{"q": {{ID: "m"}}}
	for name, c := range map[string]struct {
		steps func(*ledger)
		lost  bool
	}{
		"nothing":                         {func(*ledger) {}, true},
		"received":                        {func(l *ledger) { l.receive("m") }, false},
		"excused":                         {func(l *ledger) { l.excuse(0, all) }, false},
		"the other cluster is excused":    {func(l *ledger) { l.excuse(1, all) }, true},
		"excused after a promotion":       {func(l *ledger) { l.require(1, copied); l.excuse(0, all) }, true},
		"excused after it was copied":     {func(l *ledger) { l.copied(1, time.Now().Add(time.Second)); l.excuse(0, all) }, true},
		"excused after a fail-back":       {func(l *ledger) { l.handOver(1); l.excuse(0, all) }, true},
		"the new primary is excused":      {func(l *ledger) { l.handOver(1); l.excuse(1, all) }, false},
		"excused before it was handed on": {func(l *ledger) { l.excuse(1, all); l.handOver(1) }, true},
	} {
		l := newLedger()
		l.confirm("m", "q", 0)
		c.steps(l)
		if _, err := l.check(time.Now(), nil); errors.Is(err, ErrLost) != c.lost {
			t.Errorf("%s: the check returns %v", name, err)
		}
		if _, err := l.check(time.Now(), []promotion.Contents{copied}); err != nil {
			t.Errorf("%s: a stored message is reported: %v", name, err)
		}
	}
}
