// Package pair defines the state that a primary cluster and its standby keep about each other, and its transitions. Each cluster stores
// its own State in its meta group. The package is pure.
package pair

import (
	"slices"
	"time"

	"github.com/warrenmq/warren/internal/lineage"
)

// Role is a cluster's part in a pair.
type Role string

// The roles.
const (
	None    Role = ""        // the cluster has no peer
	Primary Role = "primary" // it serves clients
	Standby Role = "standby" // it copies the primary
	Fenced  Role = "fenced"  // it was the primary, and keeps its data unchanged
)

// State is one cluster's record of its pair. The zero value describes a cluster that was never paired. Its slices and maps are never
// modified in place.
type State struct {
	Version uint64 `json:"version"` // counts the changes, except those of Progress

	ID   string `json:"id,omitempty"` // random, and the same in both clusters
	Role Role   `json:"role,omitempty"`
	// Generation rises with each promotion. The pair's first primary has odd generations and the other cluster even ones, so two
	// primaries never tie. A standby or a fenced cluster stores the highest generation that it has seen.
	Generation uint64 `json:"generation,omitempty"`
	Odd        bool   `json:"odd,omitempty"` // this cluster was the first primary

	Peer Peer     `json:"peer"`
	URLs []string `json:"urls,omitempty"` // this cluster's management URLs, as the peer calls them

	// Shift is the ID of a queue in this cluster minus its ID in the peer. A standby therefore never reuses one of its own earlier IDs.
	Shift int64 `json:"shift,omitempty"`
	// UsedIDs is this cluster's last queue ID when its latest copy began. All copied queues have higher IDs.
	UsedIDs int64 `json:"used_ids,omitempty"`
	// LocalUsers are the standby's own administrators. They are not copied or deleted in either direction.
	LocalUsers []string      `json:"local_users,omitempty"`
	MaxLag     time.Duration `json:"max_lag,omitempty"` // the lag at which the primary blocks publishers; 0: never
	// MaxLagSuspended keeps a primary from applying MaxLag. A promotion or another MaxLag ends that. It needs cluster level 6.
	MaxLagSuspended bool `json:"max_lag_suspended,omitempty"`

	// Closed keeps clients, shovels and links out, and refuses changes of definitions and users. Frozen also stops every change of
	// messages, MQTT state and checkpoints, and implies Closed. A cluster closes before it freezes, so that the last settlements
	// commit, and it thaws before it opens.
	Closed   bool      `json:"closed,omitempty"`
	Frozen   bool      `json:"frozen,omitempty"`
	ClosedAt time.Time `json:"closed_at,omitzero"`
	// Epoch rises when Frozen changes and when a follower starts, and is kept when a pair ends. Every write of a follower names its epoch,
	// so an earlier follower can change nothing. See queue.Freeze for the other two.
	Epoch       uint64 `json:"epoch,omitempty"`
	ForcedEpoch uint64 `json:"forced_epoch,omitempty"`
	CopyEpoch   uint64 `json:"copy_epoch,omitempty"`

	Switchover Switchover `json:"switchover"`
	Promotion  Promotion  `json:"promotion"`
	Forgotten  Forgotten  `json:"forgotten,omitzero"`
	Former     Former     `json:"former,omitzero"`

	Progress Progress `json:"progress"`
	// Recopy is the Behind.HeldAt of the copies that an operator has let the standby discard. It needs level 7.
	Recopy time.Time `json:"recopy,omitzero"`
}

// Peer describes the other cluster.
type Peer struct {
	ClusterID string   `json:"cluster_id,omitempty"`
	Name      string   `json:"name,omitempty"`
	URLs      []string `json:"urls,omitempty"` // management URLs without credentials, tried in turn
	User      string   `json:"user,omitempty"`
	Password  string   `json:"password,omitempty"`
	CACert    string   `json:"ca_cert,omitempty"` // PEM; empty selects the system's authorities
	// Role and Generation are what the peer last reported.
	Role       Role   `json:"role,omitempty"`
	Generation uint64 `json:"generation,omitempty"`
	// CallError is why the primary cannot call the other cluster. A standby stores what its primary last reported.
	CallError string `json:"call_error,omitempty"`
	// Faults is what the standby last reported about its health; see health.Cluster.Faults. It needs cluster level 6.
	Faults string `json:"faults,omitempty"`
}

// Switchover is the latest attempt at a planned switchover. The standby numbers the attempts from 1, and decides when one ends.
type Switchover struct {
	Attempt  uint64    `json:"attempt,omitempty"`
	Active   bool      `json:"active,omitempty"`
	Deadline time.Time `json:"deadline,omitzero"` // on the standby: when it gives up
}

// Promotion describes how this cluster last became the primary.
type Promotion struct {
	At            time.Time `json:"at,omitzero"`
	Forced        bool      `json:"forced,omitempty"`
	FromStandby   bool      `json:"from_standby,omitempty"` // false if it was fenced, so that its queues were no copies
	RecoveryPoint time.Time `json:"recovery_point,omitzero"`
	GivenUp       bool      `json:"given_up,omitempty"` // see Progress.GivenUp

	History map[uint64]lineage.Point `json:"history,omitempty"` // see Progress.History
	Held    []uint64                 `json:"held,omitempty"`    // see Behind.Held

	RetainedIndex uint64        `json:"retained_index,omitempty"` // see Progress.RetainedIndex
	RetainedEntry lineage.Point `json:"retained_entry,omitzero"`  // see Progress.RetainedEntry
	NextQueue     int64         `json:"next_queue,omitempty"`     // the old primary's queues from this ID on were never copied; 0 if unknown; needs level 7
}

// Progress describes the copy. The standby's follower writes it, and the primary keeps what the standby last reported. Times are in
// this cluster's own time.
type Progress struct {
	Since    time.Time `json:"since,omitzero"`    // when this cluster took its role, or the copy began
	Reported time.Time `json:"reported,omitzero"` // when the progress was last written; initially equal to Since
	// Point is the recovery point: when the last complete round was requested. It is zero until the first copy is complete.
	Point time.Time `json:"point,omitzero"`
	// PrimaryPoint, on a standby, is when the primary received that request, in the primary's time.
	PrimaryPoint time.Time `json:"primary_point,omitzero"`
	// Final, on a standby, is the switchover attempt for which it has copied the frozen primary completely.
	Final uint64 `json:"final,omitempty"`
	// RecoveryEpochs has the recovery epoch of each of the peer's groups, as of the last round. Key 0 is the meta group.
	RecoveryEpochs map[uint64]uint64 `json:"recovery_epochs,omitempty"`

	// These fields need level 6.
	//
	// History, on a standby, has the last entry of each of the primary's groups from which it may have data. Key 0 is the meta group.
	History map[uint64]lineage.Point `json:"history,omitempty"`
	// LostRetained, on a standby with a History, is the number of retained MQTT messages that the primary had lost by then.
	LostRetained uint64 `json:"lost_retained,omitempty"`
	// GivenUp means that the standby has applied removals, or settings that can remove messages, before the additions. It can then lack
	// messages that have moved between queues since Point.
	GivenUp bool `json:"given_up,omitempty"`

	// These fields need level 7.
	Behind    Behind            `json:"behind,omitzero"`
	OwnEpochs map[uint64]uint64 `json:"own_epochs,omitempty"` // on a standby, the recovery epochs of its own queue groups
	// RetainedIndex, on a standby, is the index in the primary's log up to which the retained MQTT messages were copied, or 0 if unknown.
	RetainedIndex uint64 `json:"retained_index,omitempty"`
	// RetainedEntry is an entry of the standby's own group of retained messages. RetainedIndex holds only while that group has the entry.
	RetainedEntry lineage.Point `json:"retained_entry,omitzero"`

	BytesLeft *uint64 `json:"bytes_left,omitempty"` // an estimate; nil if unknown
	Error     string  `json:"error,omitempty"`      // why the last round failed
	Stopped   bool    `json:"stopped,omitempty"`    // the error lasts until an operator acts
}

// Copied reports whether the standby has a recovery point.
func (p *Progress) Copied() bool { return !p.Point.IsZero() }

// Diverged reports whether a forced promotion has separated the two clusters, and the old primary is not a standby yet.
func (s *State) Diverged() bool {
	peerFollows := s.Peer.Role == Standby && s.Peer.Generation == s.Generation
	return (s.Role == Fenced && !s.Switchover.Active) || (s.Role == Primary && s.Promotion.Forced && !peerFollows)
}

// IsLocalUser reports whether a user is exempt from copying.
func (s *State) IsLocalUser(name string) bool { return slices.Contains(s.LocalUsers, name) }

// Replace returns the state that a cluster stores when next replaces s. The progress is kept unless another copy begins.
func (s *State) Replace(next State) State {
	next.Version = s.Version + 1
	if next.ID == s.ID && next.Generation == s.Generation && next.CopyEpoch == s.CopyEpoch && next.Progress.Since.Equal(s.Progress.Since) {
		next.Progress = s.Progress
	}
	return next
}

// Lag returns the time since the recovery point, or since the first copy began. It returns false if the cluster has no peer, or if that
// time is missing or lies in the future.
func (s *State) Lag(now time.Time) (time.Duration, bool) {
	const clockTolerance = time.Second // the nodes of a cluster agree on the time only approximately
	from := s.Progress.Point
	if from.IsZero() {
		from = s.Progress.Since
	}
	if s.Role == None || from.IsZero() || from.After(now.Add(clockTolerance)) {
		return 0, false
	}
	return max(now.Sub(from), 0), true
}
