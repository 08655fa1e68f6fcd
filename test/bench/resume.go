//go:build linux

package bench

import (
	"fmt"
	"slices"
)

// maxAttempts is the number of failures after which a resumed run stops repeating a sample. Failures stay in the report.
const maxAttempts = 2

// Resume makes r continue an earlier run. It fails unless the machine, the sample duration and the brokers' builds are the same.
func (r *Report) Resume(earlier *Report) error {
	switch {
	case r.Machine.String() != earlier.Machine.String():
		return fmt.Errorf("the run is from another machine (%s)", earlier.Machine)
	case r.Duration != earlier.Duration:
		return fmt.Errorf("the run has samples of %v, not %v", earlier.Duration, r.Duration)
	}
	brokers := slices.Clone(r.Brokers)
	for _, old := range earlier.Brokers {
		i := slices.IndexFunc(brokers, func(b Broker) bool { return b.ID == old.ID })
		if i < 0 {
			brokers = append(brokers, old)
		} else if brokers[i].Version != old.Version || brokers[i].Digest != old.Digest {
			return fmt.Errorf("the run measured another build of %s (%s)", old.Title, old.Version)
		}
	}
	slices.SortFunc(brokers, func(a, b Broker) int { return slices.Index(BrokerIDs(), a.ID) - slices.Index(BrokerIDs(), b.ID) })
	r.Brokers, r.Date, r.Limits, r.Delays, r.Samples = brokers, earlier.Date, earlier.Limits, earlier.Delays, earlier.Samples
	return nil
}

// missing returns the workloads that a turn has yet to measure.
func (r *Report) missing(t turn, workloads []Workload) []Workload {
	return slices.DeleteFunc(slices.Clone(workloads), func(w Workload) bool {
		samples := r.only(part{t.setup, w.Clients}).samples(t.broker.ID, w.Name)
		s := summarize(slices.DeleteFunc(samples, func(s Result) bool { return s.Round != t.round }), cpuPerMessage.value)
		return !w.runsOn(t.broker.ID) || !w.runsIn(t.setup, t.broker.ID) || s.valid > 0 || s.failed >= maxAttempts
	})
}
