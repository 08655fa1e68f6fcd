package health

// Cause is the machine-readable part of a Reason. Causes appear in the doctor's findings, so they must not change.
type Cause string

// The causes for which a node does not accept clients.
const (
	Starting        Cause = "starting"
	Stopping        Cause = "stopping"
	Retiring        Cause = "being_removed"
	Maintenance     Cause = "maintenance"
	Suspended       Cause = "listeners_suspended"
	NoMetaLeader    Cause = "no_metadata_leader"
	StaleMetadata   Cause = "stale_metadata"
	ConnectionLimit Cause = "connection_limit"
)

// The causes for which a node cannot store entries.
const (
	DiskAlarm   Cause = "disk_alarm"
	DiskFull    Cause = "disk_full"
	DiskStalled Cause = "disk_stalled"
)

// The other causes for which a replica does not count.
const (
	NodeIsDown      Cause = "node_down"
	NoReport        Cause = "no_report"
	Replaced        Cause = "replaced"
	NotOpen         Cause = "not_open"
	Corrupt         Cause = "corrupt"
	NotVoter        Cause = "not_voter"
	OutOfContact    Cause = "out_of_contact"
	Lagging         Cause = "lagging"
	MissingSegments Cause = "missing_segments"
)

// Reason says why a node or a replica is not in order. The zero value means that there is no such reason.
type Reason struct {
	Cause Cause
	Text  string // a clause, such as "the node is in maintenance mode"
}
