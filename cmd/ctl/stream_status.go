package ctl

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/warrenmq/warren/cmd/control"
)

// streamStatusColumns are the columns of RabbitMQ's stream_status.
const streamStatusColumns = "role node epoch offset committed_offset first_offset readers segments"

// tierColumns follow RabbitMQ's columns. The default table has them only for a stream with remote bytes.
const tierColumns = " local_bytes remote_bytes"

// streamFacts is the part of a queue's details that stream_status shows. The numbers are nil if the leader has not reported them.
type streamFacts struct {
	Type      string
	First     *int64 `json:"first_offset"`
	Committed *int64 `json:"committed_offset"`
	Segments  *int64
	Readers   map[string]int
	Local     *int64 `json:"message_bytes_local"`
	Remote    *int64 `json:"message_bytes_remote"`
}

func printStreamStatus(c *call, name string) error {
	var facts streamFacts // read before the replicas, so that the leader's commit index covers these offsets
	if err := c.node.Get(c.ctx, control.Path("queues", c.vhost, name), &facts); err != nil {
		return replicaFailure(c, err, name)
	}
	rows, err := replicaRows(c, name)
	if err != nil {
		return err
	}
	if facts.Type != "stream" {
		return c.out.rows(statusColumns(), rows)
	}
	facts.addTo(rows)
	switch {
	case c.out.formatted() != "pretty_table":
		return c.out.rows(slices.Concat(statusColumns(), columns(streamStatusColumns+tierColumns)), rows)
	case facts.Remote != nil && *facts.Remote > 0:
		return c.out.rows(columns(streamStatusColumns+tierColumns), rows)
	}
	return c.out.rows(columns(streamStatusColumns), rows)
}

// addTo adds a stream's columns to the rows of quorum_status. As in those, an unknown value is an empty string.
func (f *streamFacts) addTo(rows []row) {
	writer := slices.IndexFunc(rows, func(r row) bool { return r["Raft State"] == "leader" })
	for i, r := range rows {
		for _, column := range columns(streamStatusColumns + tierColumns) {
			r[column] = ""
		}
		r["role"], r["node"], r["epoch"] = "replica", r["Node Name"], r["Term"]
		if i == writer {
			r["role"] = "writer"
		}
		last, responds := logIndex(r["Last Log Index"])
		if !responds || writer < 0 || f.First == nil || f.Committed == nil || f.Segments == nil {
			continue
		}
		r["committed_offset"], r["first_offset"], r["segments"] = *f.Committed, *f.First, *f.Segments
		r["readers"] = f.Readers[fmt.Sprint(r["node"])]
		if f.Local != nil && f.Remote != nil {
			r["local_bytes"], r["remote_bytes"] = *f.Local, *f.Remote
		}
		if commit, _ := logIndex(rows[writer]["Commit Index"]); last >= commit {
			r["offset"] = *f.Committed
		}
	}
}

func logIndex(value any) (index float64, known bool) {
	index, err := strconv.ParseFloat(fmt.Sprint(value), 64)
	return index, err == nil
}
