package view

import "github.com/warrenmq/warren/broker/observe"

// Size counts the cluster's nodes and queue groups, for the statistics recorder.
func (v *View) Size() observe.Cluster {
	return observe.Cluster{Nodes: len(v.Names()), Running: 1 + len(v.Others()), Groups: len(v.c.Meta.Groups())}
}
