package auditlog

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestOldestEventsAreDropped(t *testing.T) {
	var l recentEvents
	for i := range MaxEvents + 5 {
		l.add(AuditLine{At: int64(i)})
	}
	all := l.all()
	starts := func(i, at int) bool { return strings.HasPrefix(string(all[i]), fmt.Sprintf(`{"at":%d,`, at)) }
	if len(all) != MaxEvents || !starts(0, 5) || !starts(MaxEvents-1, MaxEvents+4) {
		t.Errorf("%d lines are kept, from %s to %s", len(all), all[0], all[len(all)-1])
	}
}

func TestRepeatedWarningsDoNotPushOutAnotherKind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Log
		important := []string{`set_policy: policy "p": the queue's leader isn't known`, `set_policy: policy "p": unknown key`}
		for _, text := range important {
			s.keepWarning(text)
		}
		for i := range 2 * MaxEvents {
			name := strings.Repeat("x", i%50) + `"` + strings.Repeat("y", i/50)
			s.keepWarning(fmt.Sprintf("set_policy: policy %q: queue-mode has no effect on %d queues", name, i))
			s.keepWarning(fmt.Sprintf("set_user_tags: user '%s' has an unknown tag", strings.ReplaceAll(name, `"`, "-")))
			s.keepWarning("the same text")
		}
		got := s.ToolWarnings()
		if len(got) != 20 || got[0] != "the same text" || !strings.Contains(got[2], "1999 queues") || got[18] != important[1] || got[19] != important[0] {
			t.Errorf("after many repeats: %q", got)
		}
		for i := range 30 {
			s.keepWarning(strings.Repeat("z", i+1))
		}
		if got := s.ToolWarnings(); len(got) != 20 || len(got[0]) != 30 || len(got[19]) != 11 {
			t.Errorf("after many kinds: %q", got)
		}
		time.Sleep(24 * time.Hour)
		if got := s.ToolWarnings(); got != nil {
			t.Errorf("after a day: %q", got)
		}
		s.keepWarning("new")
		if got := s.ToolWarnings(); !slices.Equal(got, []string{"new"}) {
			t.Errorf("after a day and a new warning: %q", got)
		}
	})
}
