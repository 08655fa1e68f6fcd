package group

import "errors"

// ErrOtherOrigin means that the local replica belongs to another queue group, which had the same ID before the meta group went back in time.
var ErrOtherOrigin = errors.New("this node has a replica of another queue group with the same ID, from before the meta group went back in time; " +
	"it may hold the only copy of some messages, so it stays closed and unchanged; " +
	"to continue without it, stop the node, move its data directory aside, and start it again")

// keyOrigin is the stable store key for the origin of the group that the replica belongs to; see meta.GroupInfo.Origin.
var keyOrigin = []byte("Origin")

// CheckOrigin precedes opening or discarding a replica. If the replica has data of another origin, CheckOrigin closes the replica and
// returns ErrOtherOrigin. Otherwise it records the origin if the node hosts the group. An origin of 0 is unknown, and matches any other.
func (h *Host) CheckOrigin(id, origin uint64, hosts bool) error {
	stable, stored, err := h.cfg.stored(id, keyOrigin)
	if err != nil || origin == 0 || origin == stored {
		return err
	}
	if stored != 0 {
		if has, err := h.HasData(id); has || err != nil {
			return errors.Join(ErrOtherOrigin, err, h.Retire(id))
		}
	}
	if !hosts {
		return nil
	}
	return stable.SetUint64(keyOrigin, origin)
}

// HasData reports whether this node stores any entry or snapshot of a group.
func (h *Host) HasData(id uint64) (bool, error) {
	empty, err := h.empty(id)
	return !empty, err
}
