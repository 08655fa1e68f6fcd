//go:build linux

package bench

import "testing"

func TestRatioIsTheMedianOverPairedRounds(t *testing.T) {
	k := Key{"get-ack", Local, 1}
	r := new(Report)
	add := func(broker string, round int, value float64) *Result {
		s := Result{Broker: broker, Workload: k.Workload, Clients: k.Clients, Round: round, PerSec: value, CPU: 1 / value}
		r.Samples = append(r.Samples, s)
		return &r.Samples[len(r.Samples)-1]
	}
	for i, pair := range [][2]float64{{2, 1}, {32, 8}, {32, 2}} { // the ratio of the medians would be 16
		add(IDWarren, i+1, pair[0])
		add(IDRabbitMQ, i+1, pair[1])
	}
	add(IDWarren, 4, 1000) // the other sample of each further round does not count
	add(IDRabbitMQ, 4, 1).Error = "timeout"
	add(IDWarren, 5, 1000)
	add(IDRabbitMQ, 5, 1).Setup = Cloud
	add(IDRabbitMQ, 6, 1)
	add(IDWarren, 6, 1000).Clients = 32

	want := summary{median: 4, low: 2, high: 16, spread: 1.75, valid: 3}
	for _, f := range []figure{operationRate, cpuPerMessage} {
		if got := r.pairedRatio(k, f, IDWarren, IDRabbitMQ); got != want {
			t.Errorf("%s: got %#v, want %#v", f.title, got, want)
		}
	}
	if got := r.pairedRatio(k, operationRate, IDWarren, IDClassic); got.valid != 0 {
		t.Errorf("got %#v without a reference", got)
	}
}
