package auditlog

import (
	"fmt"
	"strings"
	"testing"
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
