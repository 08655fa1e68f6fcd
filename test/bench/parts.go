//go:build linux

package bench

import (
	"fmt"
	"slices"
)

// part identifies one table of a run.
type part struct {
	setup   Setup
	clients int // of the patterns; 0 for the steady workloads
}

func (p part) String() string {
	switch p.clients {
	case 0:
		return p.setup.String() + ", steady load"
	case 1:
		return p.setup.String() + ", 1 client"
	}
	return fmt.Sprintf("%s, %d clients", p.setup, p.clients)
}

// only returns a copy of r with the samples and the brokers of one part.
func (r *Report) only(p part) *Report {
	view := *r
	view.Samples = slices.DeleteFunc(slices.Clone(r.Samples), func(s Result) bool { return s.Setup != p.setup || s.Clients != p.clients })
	view.Brokers = slices.DeleteFunc(slices.Clone(r.Brokers), func(b Broker) bool {
		return !slices.ContainsFunc(view.Samples, func(s Result) bool { return s.Broker == b.ID })
	})
	return &view
}
