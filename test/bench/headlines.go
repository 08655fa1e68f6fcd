//go:build linux

package bench

import "slices"

// headline is a ratio between Warren and a reference that two runs must agree on. Its samples get extra rounds.
type headline struct {
	key       Key
	figure    figure
	reference string // a broker ID
}

var headlines = []headline{
	{Key{"confirm-each", Local, 1}, operationRate, IDRabbitMQ},
	{Key{"prefetch-1", Local, 1}, operationRate, IDClassic},
	{Key{"sync64", Local, 0}, confirmRate, IDRabbitMQ},
	{Key{"rate2000", Local, 0}, cpuPerMessage, IDRabbitMQ},
	{Key{"1k", Local, 0}, cpuPerMessage, IDRabbitMQ},
	{Key{"64k", Local, 0}, cpuPerMessage, IDRabbitMQ},
	{Key{"confirm-each", Local, 1}, cpuPerMessage, IDFloor},
}

// ratio returns the factor by which a build of Warren is better than the reference. Against the floor, it is below 1.
func (h headline) ratio(r *Report, build string) summary {
	return r.pairedRatio(h.key, h.figure, build, h.reference)
}

// inHeadline reports whether a headline uses the broker's samples with the given key.
func inHeadline(k Key, broker string) bool {
	return slices.ContainsFunc(headlines, func(h headline) bool {
		return h.key == k && (broker == h.reference || broker == IDWarren || broker == IDBefore)
	})
}

// wanted returns the number of samples that a complete run has of a workload on a broker. It is 0 if the broker does not run the workload.
func (r *Report) wanted(w Workload, broker string) int {
	switch {
	case !w.measuredOn(broker):
		return 0
	case w.Once:
		return 1
	case inHeadline(w.key(), broker):
		return max(r.Rounds, r.HeadlineRounds)
	}
	return r.Rounds
}
