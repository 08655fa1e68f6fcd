package doctor

import (
	"fmt"
	"slices"
	"time"
)

// reverts reports the signs that a disk has gone back in time. The health model does not count them, because they are over.
func (f *Facts) reverts() (found []Finding) {
	for _, n := range f.Cluster.Health.Nodes {
		if n.Report == nil {
			continue
		}
		for _, e := range n.Report.Reverts {
			if e.VHost != "" && !slices.Contains(f.VHosts, e.VHost) {
				continue
			}
			subject := "data"
			if e.Queue != "" {
				subject = fmt.Sprintf("the data of queue %q in vhost %q", e.Queue, e.VHost)
			}
			evidence := []string{"At " + e.At.UTC().Format(time.RFC3339) + ", " + e.What + ".", "Possible loss: " + e.Loss + "."}
			if queues := f.Cluster.AffectedQueues[e.Group]; len(queues) > 0 {
				evidence = append(evidence, "The group now has these queues: "+list(queues)+".")
			}
			found = append(found, Finding{
				Kind: "disk_reverted", Severity: Warning, Node: n.Name, Cause: e.Cause, VHost: e.VHost, Queue: e.Queue,
				Summary:  fmt.Sprintf("Node %s found that %s has gone back in time, as after a restored disk snapshot", n.Name, subject),
				Evidence: evidence,
				Remedy: "If messages or definitions are missing, publish or declare them again. If no disk was restored, check the storage. " +
					"This finding ends after a day, or when node " + n.Name + " restarts.",
			})
		}
	}
	return found
}

// replacedData reports the data that nodes have set aside, until an operator removes it.
func (c *Cluster) replacedData() (found []Finding) {
	for _, n := range c.Health.Nodes {
		if n.Report == nil || len(n.Report.ReplacedData) == 0 {
			continue
		}
		found = append(found, Finding{
			Kind: "replaced_data_kept", Severity: Warning, Node: n.Name,
			Summary:  "Node " + n.Name + " keeps the data of a replaced data directory, which takes up disk space",
			Evidence: []string{"The data is in " + list(n.Report.ReplacedData) + "."},
			Remedy: "The data may hold the only copy of messages that an operator has given up, or that a restored snapshot has left without a queue. " +
				"To get them, start a temporary node on a copy of the data, as the manual describes under 'A replaced directory returns'. " +
				"Move the data to other storage, and keep it until you are sure that no message is missing. The node can keep running.",
		})
	}
	return found
}
