package meta

import (
	"sync/atomic"

	"github.com/warrenmq/warren/broker/topology"
)

// definedIndex tracks the last entries that changed definitions, access or the role in a pair. A read waits until they are visible
// everywhere. An entry that changes very many objects takes long to apply, but concerns one vhost, so reads of the other vhosts
// need not wait for it.
type definedIndex struct {
	last atomic.Pointer[definedEntries]
}

type definedEntries struct {
	index  uint64 // the last entry
	vhost  string // the only vhost that has changed since the index in the next field; "" if none has
	others uint64 // no later entry has changed access, or anything outside vhost
}

// record notes an entry's effects. Only one goroutine may call it.
func (d *definedIndex) record(index uint64, eff *effects) {
	if len(eff.permitted)+len(eff.limited) > 0 || eff.paired {
		d.reset(index)
		return
	}
	if len(eff.changes) == 0 {
		return
	}
	switch before, vhost := d.load(), onlyVHost(eff.changes); vhost {
	case "":
		d.reset(index)
	case before.vhost:
		d.last.Store(&definedEntries{index, vhost, before.others})
	default:
		d.last.Store(&definedEntries{index, vhost, before.index})
	}
}

// reset notes an entry or a snapshot that concerns all vhosts.
func (d *definedIndex) reset(index uint64) {
	d.last.Store(&definedEntries{index: index, others: index})
}

func (d *definedIndex) load() definedEntries {
	if last := d.last.Load(); last != nil {
		return *last
	}
	return definedEntries{}
}

// of returns the index that a read of a vhost depends on. The name "" stands for all vhosts.
func (d *definedIndex) of(vhost string) uint64 {
	last := d.load()
	if vhost == "" || vhost == last.vhost {
		return last.index
	}
	return last.others
}

// onlyVHost returns the vhost of the changes, or "" unless they all have the same one.
func onlyVHost(changes []topology.Change) string {
	for i := range changes {
		if changes[i].VHost != changes[0].VHost {
			return ""
		}
	}
	return changes[0].VHost
}
