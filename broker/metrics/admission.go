package metrics

import "github.com/warrenmq/warren/broker/stats"

func addAdmissions(f *Families, all *stats.Admissions) {
	add := func(kind string, s *stats.Admission) {
		f.Gauge("warren_admission_waiting", "Client requests that wait for their turn to change the cluster's metadata, by kind.", float64(s.Waiting.Load()), "kind", kind)
		f.Counter("warren_admission_admitted_total", "Client requests that admission control has started, by kind.", s.Admitted.Load(), "kind", kind)
		f.Counter("warren_admission_dropped_total", "Client requests that stopped waiting for admission, usually because the client disconnected, by kind.", s.Dropped.Load(), "kind", kind)
	}
	add("connect", &all.Connect)
	add("change", &all.Change)
	add("cleanup", &all.Cleanup)
	add("http", &all.HTTP)
}
