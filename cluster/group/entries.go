package group

import (
	"errors"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/internal/optional"
)

// completeEntries is everything that a replica needs from its log. log.Group documents the methods.
type completeEntries interface {
	Entries
	raft.MonotonicLogStore
	reserveEntries
	repairableEntries
	partialEntries
	measuredEntries
	sizedEntries
	bufferedEntries
}

var _ completeEntries = (*log.Group)(nil)

// Another implementation of Entries may have any of these parts.
type (
	reserveEntries interface {
		Full() bool
		StoreMessagesInReserve(logs []*raft.Log, bytes int64) error
		ReleaseReserve()
		Compact()
		EvictCached()
	}
	repairableEntries interface {
		CorruptRecords() []*log.CorruptRecord
		CorruptionFound() <-chan struct{} // nil if the log cannot be repaired
	}
	partialEntries interface {
		OpenPayload(index uint64) (whole []byte, parts *log.Parts, fromDisk bool, err error)
		Consumed(index uint64, used, size int)
	}
	measuredEntries interface {
		Measure(index uint64) (term uint64, size int, ok bool)
	}
	sizedEntries interface {
		StoredSize(index uint64) (size int, ok bool)
	}
	bufferedEntries interface {
		PayloadInto(index uint64, buf []byte) (payload []byte, ok bool)
	}
)

// entries opens a group's log.
func (h *Host) entries(group uint64) (completeEntries, error) {
	e, err := h.cfg.Entries(group)
	if err != nil {
		return nil, err
	}
	return adaptEntries(e), nil
}

func adaptEntries(e Entries) completeEntries {
	if complete, ok := e.(completeEntries); ok {
		return complete
	}
	var none entriesDefaults
	return &adaptedEntries{
		e, optional.Or[raft.MonotonicLogStore](e, none), optional.Or[reserveEntries](e, none), optional.Or[repairableEntries](e, none),
		optional.Or[partialEntries](e, none), optional.Or[measuredEntries](e, none), optional.Or[sizedEntries](e, none),
		optional.Or[bufferedEntries](e, none),
	}
}

type adaptedEntries struct {
	Entries
	raft.MonotonicLogStore
	reserveEntries
	repairableEntries
	partialEntries
	measuredEntries
	sizedEntries
	bufferedEntries
}

type entriesDefaults struct{}

func (entriesDefaults) IsMonotonic() bool                               { return false }
func (entriesDefaults) Full() bool                                      { return false }
func (entriesDefaults) StoreMessagesInReserve([]*raft.Log, int64) error { return log.ErrNoSpace }
func (entriesDefaults) ReleaseReserve()                                 {}
func (entriesDefaults) Compact()                                        {}
func (entriesDefaults) EvictCached()                                    {}
func (entriesDefaults) CorruptRecords() []*log.CorruptRecord            { return nil }
func (entriesDefaults) CorruptionFound() <-chan struct{}                { return nil }
func (entriesDefaults) Consumed(uint64, int, int)                       {}
func (entriesDefaults) Measure(uint64) (uint64, int, bool)              { return 0, 0, false }
func (entriesDefaults) StoredSize(uint64) (int, bool)                   { return 0, false }
func (entriesDefaults) PayloadInto(uint64, []byte) ([]byte, bool)       { return nil, false }

// OpenPayload fails, which makes Group.readBatch read the whole entry.
func (entriesDefaults) OpenPayload(uint64) ([]byte, *log.Parts, bool, error) {
	return nil, nil, false, errors.ErrUnsupported
}
