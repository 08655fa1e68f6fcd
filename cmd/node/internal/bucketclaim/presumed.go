package bucketclaim

import (
	"context"
	"strings"
	"time"
)

// keepTime is how long a cluster deletes no object after it has only presumed its ownership. It gives a test copy time to be discarded, and
// a stopped original time to return and claim its objects.
const keepTime = 7 * 24 * time.Hour

// report is a node's response to a poll.
type report struct {
	standing  standing
	keepUntil int64 // as in record; meaningful only if the claim is held
	unaware   bool  // the node runs a release without claims
}

// presumedUntil returns the end of a delay that begins now.
func presumedUntil() int64 { return time.Now().Add(keepTime).UnixMilli() }

// KeepUntil returns the time before which the cluster must delete no object, or zero if it may delete them now. Check updates it. A nil
// Ownership returns zero.
func (o *Ownership) KeepUntil() time.Time {
	if o == nil {
		return time.Time{}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if until := time.UnixMilli(o.keepUntil); time.Now().Before(until) {
		return until
	}
	return time.Time{}
}

// ownReportLocked starts a new delay for a claim that was only watched.
func (o *Ownership) ownReportLocked(s standing) report {
	if o.watching {
		return report{standing: s, keepUntil: presumedUntil()}
	}
	return report{standing: s, keepUntil: o.keepUntil}
}

// updateKeepUntilLocked is called when the cluster owns the objects. That is a presumption, unless a node knows better: one that holds its
// claim passes on its own delay, and a running node without claims shows a rolling upgrade. An empty store begins no delay by itself. It
// ends none either, because the node still holds its claim if it returns to its previous store.
func (o *Ownership) updateKeepUntilLocked(own standing) {
	until := presumedUntil()
	if own == held || o.foundEmpty {
		until = min(until, o.ownReportLocked(own).keepUntil)
	}
	for _, r := range o.reported {
		if r.unaware {
			until = 0
		} else if r.standing == held {
			until = min(until, r.keepUntil)
		}
	}
	if until > time.Now().UnixMilli() && o.keepUntil <= time.Now().UnixMilli() {
		o.cfg.Logger.Info("object deletions delayed, because the cluster cannot rule out that it is a copy", "until", time.UnixMilli(until).UTC())
	}
	o.keepUntil = until
}

// noteIfEmpty recognizes a cluster that is new to the store. It remembers that, because its first upload may precede its first claim.
func (o *Ownership) noteIfEmpty(ctx context.Context) error {
	for object, err := range o.cfg.Store.List(ctx, o.cluster+"/") {
		if err != nil || !strings.HasPrefix(object.Key, claimKey(o.cluster, "")) {
			return err
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.foundEmpty = true
	return nil
}
