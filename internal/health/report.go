package health

import "time"

// Report is what a node says about itself. Nodes exchange it as JSON, so its fields must keep their names and meanings.
type Report struct {
	Waiting           string `json:"waiting,omitempty"` // what the node's startup waits for, as a noun phrase; "" once the node has started
	Stopping          bool   `json:"stopping,omitempty"`
	Drained           bool   `json:"drained,omitempty"`   // by drain or stop_app
	Retiring          bool   `json:"retiring,omitempty"`  // remove_node has started
	Suspended         bool   `json:"suspended,omitempty"` // the client listeners are closed
	AtConnectionLimit bool   `json:"at_connection_limit,omitempty"`

	Paused      string `json:"paused,omitempty"`       // why pause_minority has closed the node's clients, as a clause
	ReopenError string `json:"reopen_error,omitempty"` // why a client listener has stayed closed after a pause or a suspension

	NoMetaLeader bool   `json:"no_meta_leader,omitempty"`
	LeaseFailing bool   `json:"lease_failing,omitempty"` // the node cannot renew its metadata lease
	MetaIndex    uint64 `json:"meta_index,omitempty"`    // the last index of the node's meta group log
	// MetaVoters names the voters at that index, except for those in MetaReplaced, whose data directory was replaced or forgotten.
	MetaVoters   []string `json:"meta_voter_names,omitempty"`
	MetaReplaced []string `json:"meta_replaced,omitempty"`
	// CannotConfirm means that LeaseFailing lasts although another node leads the meta group. It therefore never applies to all nodes.
	CannotConfirm bool `json:"cannot_confirm,omitempty"`

	MemoryAlarm bool `json:"memory_alarm,omitempty"`
	DiskAlarm   bool `json:"disk_alarm,omitempty"`
	DiskFull    bool `json:"disk_full,omitempty"` // there is no space for the next log segment
	DiskStalled bool `json:"disk_stalled,omitempty"`

	DiskUse DiskUse `json:"disk_use,omitzero"` // only during a disk alarm, and from release 0.6.0

	Relayed []string `json:"relayed,omitempty"` // the peers that the node can reach only through a third node
	Links   []Link   `json:"links,omitempty"`   // one per peer; nil before release 0.5.0

	Outages map[string]int `json:"outages,omitempty"` // the unplanned outages in each peer's current series, by name

	OtherSecret   string   `json:"other_secret,omitempty"`   // a node that gossips with a different cluster secret, as a noun phrase
	GoneAddresses []string `json:"gone_addresses,omitempty"` // the IP addresses that the node uses, but its machine no longer has

	Throttling    *Throttling `json:"throttling,omitempty"`      // nil unless a CPU quota holds the node back
	OpenFileLimit uint64      `json:"open_file_limit,omitempty"` // 0 unless it has lowered the connection limit
	OutOfFiles    bool        `json:"out_of_files,omitempty"`

	// FullHTTP has the connection limit of each HTTP service that has reached it. Its keys are "management" and "prometheus".
	FullHTTP map[string]int `json:"full_http,omitempty"`

	// ClaimedBy has the name and address of a running node of another cluster, which is missing a member with this node's name.
	ClaimedBy string `json:"claimed_by,omitempty"`

	Reverts []Revert `json:"reverts,omitempty"` // those of the last day, oldest first
	Orphans []Orphan `json:"orphans,omitempty"` // in the queue groups that the node leads

	ReplacedData []string `json:"replaced_data,omitempty"` // the paths of the subdirectories with the data of replaced data directories

	// The stream segment files that the node keeps until an operator deletes them.
	SetAsideFiles uint64 `json:"set_aside_files,omitempty"`
	SetAsideBytes uint64 `json:"set_aside_bytes,omitempty"`

	ObjectStore *ObjectStore `json:"object_store,omitempty"` // nil if the node has none

	Certificates        []CertificateProblem `json:"certificates,omitempty"`
	CertificatesChecked bool                 `json:"certificates_checked,omitempty"` // false before release 0.5.0

	// Partial marks a report that was pieced together for a node of an older release. It covers only maintenance mode, alarms and stalls.
	Partial bool `json:"-"`
}

// DiskUse has the bytes of the message bodies on a node's disk.
type DiskUse struct {
	Queues  uint64 `json:"queues"`
	Streams uint64 `json:"streams"` // that are not tiered
	Tiered  uint64 `json:"tiered"`

	Reserved uint64 `json:"reserved"` // the free space above the disk limit that the next files of tiered streams need
	Lacking  uint64 `json:"lacking"`  // the space that must be freed to reach the limit and Reserved
}

// Revert is one sign that a disk has gone back in time.
type Revert struct {
	Cause string    `json:"cause"` // in snake_case; programs may rely on it
	At    time.Time `json:"at"`
	VHost string    `json:"vhost,omitempty"`
	Queue string    `json:"queue,omitempty"`
	Group uint64    `json:"group,omitempty"` // a queue group, if the event concerns all its queues
	What  string    `json:"what"`            // what was found, and what Warren did about it; a clause without a final period
	Loss  string    `json:"loss"`            // what may have been lost; a noun phrase
}

// Throttling describes the effect of a cgroup's CPU quota.
type Throttling struct {
	Cgroup  string  `json:"cgroup"`
	Cores   float64 `json:"cores"`
	Percent int     `json:"percent"` // of the recent periods in which the quota ran out; 0 if that is rare now
}

// Starves reports whether the throttling is a problem even if all nodes have it. A node that uses up a core or more is merely busy.
func (t *Throttling) Starves() bool { return t != nil && t.Percent > 0 && t.Cores < 1 }

// InService reports whether the node has started, and is neither drained nor stopping.
func (r *Report) InService() bool { return r.Waiting == "" && !r.Stopping && !r.Drained }

// Refusal returns the first reason why a client cannot connect to the node and work there.
func (r *Report) Refusal() Reason {
	switch {
	case r.Waiting != "":
		return Reason{Starting, "the node is starting and waits for " + r.Waiting}
	case r.Stopping:
		return Reason{Stopping, "the node is stopping"}
	case r.Drained && r.Retiring:
		return Reason{Retiring, "the node is being removed from the cluster"}
	case r.Drained:
		return Reason{Maintenance, "the node is in maintenance mode"}
	case r.Suspended:
		return Reason{Suspended, "the node's client listeners are suspended"}
	case r.Paused != "":
		return Reason{Paused, "the node is paused (pause_minority): " + r.Paused}
	case r.ReopenError != "":
		return Reason{Suspended, "the node cannot reopen a client listener: " + r.ReopenError}
	case r.NoMetaLeader:
		return Reason{NoMetaLeader, "the meta group has no known leader"}
	case r.LeaseFailing:
		return Reason{StaleMetadata, "the node cannot verify that its definitions are current"}
	case r.AtConnectionLimit && r.OpenFileLimit > 0:
		return Reason{ConnectionLimit, "the node has reached its connection limit, which its open file limit has lowered"}
	case r.AtConnectionLimit:
		return Reason{ConnectionLimit, "the node has reached its connection limit"}
	}
	return Reason{}
}

// Storage returns the first reason why the node's replicas cannot be relied on to store entries.
func (r *Report) Storage() Reason {
	switch {
	case r.DiskStalled:
		return Reason{DiskStalled, "the node's disk is stalled"}
	case r.DiskAlarm:
		return Reason{DiskAlarm, "the node has a disk alarm"}
	case r.DiskFull:
		return Reason{DiskFull, "the node's disk has no space for the next log segment"}
	}
	return Reason{}
}

// Unready returns the reason why a load balancer should send no clients to the node. It leaves out what load alone can cause on all nodes
// at once, and disk alarms, during which consumers must be able to connect.
func (r *Report) Unready() Reason {
	if why := r.Refusal(); why.Cause != "" && (why.Cause != StaleMetadata || r.CannotConfirm) && why.Cause != ConnectionLimit {
		return why
	}
	if r.DiskStalled {
		return r.Storage()
	}
	return Reason{}
}
