package standby

import (
	"errors"
	"math"
	"time"

	"github.com/warrenmq/warren/internal/remedy"
)

// ManualFailback describes the steps that replace failback if a cluster runs release 0.4.0.
const ManualFailback = "run backup --unreplicated on the fenced cluster, restore that file on the new primary, " +
	"and then run follow --overwrite on the fenced cluster"

// WholeQueuesRefusal explains Failback.WholeQueues.
const WholeQueuesRefusal = "The new primary cannot tell which of this cluster's messages it has, so whole queues would be appended. " +
	"That repeats every message that it has or had. This cluster may have the last copy of others, so " +
	"use --accept-duplicates to append them all, or back up this cluster and run follow --overwrite"

// FailbackLossRemedy says what to do about Failback.Losses.
const FailbackLossRemedy = "If a limit or a quota on the new primary is the cause, consume messages or raise it. " +
	"To give up the messages, use --accept-loss"

// ErrUnknownCall means that the peer runs a release without the requested call.
var ErrUnknownCall = errors.New("the other cluster runs an older release")

// FailbackRequest appends a fenced cluster's unreplicated messages to the new primary's queues, and then makes the cluster its standby.
type FailbackRequest struct {
	DryRun     bool `json:"dry_run,omitempty"`     // only report what would happen
	AcceptLoss bool `json:"accept_loss,omitempty"` // proceed although Failback.Losses is not empty

	AcceptDuplicates bool `json:"accept_duplicates,omitempty"` // proceed although Failback.WholeQueues is set
}

// Failback is the response of POST /api/standby/failback. The counts include the work of earlier attempts.
type Failback struct {
	Status Status `json:"status"`

	Queues          int    `json:"queues"`
	Messages        uint64 `json:"messages"`
	BodyBytes       uint64 `json:"body_bytes"`
	AlreadyComplete int    `json:"already_complete"` // the queues that an earlier attempt has finished
	// AlreadyBrought is the part of Messages that the new primary has from earlier attempts. Only a dry run sets it.
	AlreadyBrought uint64 `json:"already_brought,omitempty"`
	// WholeQueues is set if the new primary cannot tell which messages it has, so that all of them are appended.
	WholeQueues bool `json:"whole_queues,omitempty"`

	// Losses says where messages are dropped or publishers are refused. Differences lists the definitions, users and permissions that
	// differ between the clusters. The new primary's versions stay.
	Losses      []string `json:"losses"`
	Differences []string `json:"differences"`
	Warnings    []string `json:"warnings"`
}

// WithConsent returns the command that accepts the losses and the duplicates of a previewed fail-back.
func (f Failback) WithConsent() remedy.Command {
	command := remedy.Run(remedy.Intended, "failback --yes")
	if len(f.Losses) > 0 {
		command.Args = append(command.Args, "--accept-loss")
	}
	if f.WholeQueues {
		command.Args = append(command.Args, "--accept-duplicates")
	}
	return command
}

// Origin describes the source of a backup of unreplicated messages.
type Origin struct {
	// BackupID is the same in all backups of the same messages, so that a queue loads them only once.
	BackupID [16]byte
	// NothingToSave is set if the cluster was fenced as a standby, and its primary has lost nothing of that copy.
	NothingToSave bool
}

// OriginCapture is the optional part of a management.Capture that a management.UnreplicatedFunc returns.
type OriginCapture interface {
	Origin() Origin
	Overlap(queueID uint64) Overlap
	Overlapping() []string // see MarkOverlapping
	// Retained selects the retained MQTT messages that the new primary may lack: those after both an update number and a time.
	Retained() (number uint64, stored time.Time)
}

// Overlap says which of a queue's unreplicated messages may have been copied after all.
type Overlap struct {
	Below     uint64 // the queued messages with a lower sequence number
	Scheduled bool   // any scheduled message
}

// FullOverlap returns the Overlap of a queue for which the new primary has no position.
func FullOverlap() Overlap { return Overlap{Below: math.MaxUint64, Scheduled: true} }
