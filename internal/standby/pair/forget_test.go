package pair

import (
	"testing"
	"time"
)

func TestAFormerStandbysPromotionIsNotedBesideItsReplacement(t *testing.T) {
	accept := func(s *State, cluster, from, id string) {
		t.Helper()
		if err := s.Accept(Offer{Standby: Report{ID: from, ClusterID: cluster}, NewCopy: true}, id, true, time.Unix(1, 0)); err != nil {
			t.Fatal(err)
		}
	}
	forget := func(s *State) {
		t.Helper()
		if err := s.Forget(); err != nil {
			t.Fatal(err)
		}
	}
	var s State
	accept(&s, "former", "", "first")
	forget(&s)
	accept(&s, "replacement", "", "second")
	if !s.NoteFormerPromotion(Report{ID: "first", Role: Primary, Generation: 2}) || !s.FormerPromoted() || s.Role != Primary {
		t.Errorf("after the promotion: %+v", s)
	}
	if forget(&s); !s.FormerPromoted() {
		t.Error("forgetting the replacement has ended the report")
	}
	if accept(&s, "former", "first", "third"); s.FormerPromoted() {
		t.Error("a cluster that follows again is reported as promoted")
	}
}
