package streamarchive

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// minScrubBytes is the least size that an object counts as, which limits the rate of requests for small objects.
	minScrubBytes = 256 << 10
	// scrubAttempts is the number of reads after which a pass skips an object that a working store fails to return.
	scrubAttempts = 3
	// scrubSaveEvery is the least time between two records of the progress within a pass, unless it finds a failure.
	scrubSaveEvery = time.Minute
	// maxProgressBytes limits the stored progress.
	maxProgressBytes = 1 << 10
)

// scrubProgress is stored in the bucket, so that the next leader continues the pass.
type scrubProgress struct {
	Started  time.Time `json:"started"` // the start of the latest pass, or when the group first had objects
	Finished time.Time `json:"finished,omitzero"`
	Next     uint64    `json:"next"` // the lowest segment number that the pass has yet to verify; 0 between passes
	Failures uint32    `json:"failures"`
	Failed   uint64    `json:"failed,omitempty"` // the segment number of the pass's latest failure, which the next leader must not count again
	// EarlierFailures is the result of the previous pass. It is reported until this pass ends, because passes can follow without a pause.
	EarlierFailures uint32 `json:"earlier_failures,omitempty"`
}

// decodeProgress starts a new pass if the stored progress is unusable.
func decodeProgress(content []byte, now time.Time) (p scrubProgress) {
	if json.Unmarshal(content, &p) != nil || p.Started.After(now.Add(time.Hour)) {
		return scrubProgress{Started: now, Next: 1}
	}
	return p
}

// objectScrubber reads a group's objects in the order of their segment numbers, and reports the missing or corrupt ones to the recaller.
type objectScrubber struct {
	archive  *Archive
	recaller *recaller
	inUse    chan struct{} // signaled while the group has offloaded segments

	mu        sync.Mutex
	progress  scrubProgress // only run changes it
	remaining uint64
	err       error // of the latest request

	savedAt time.Time // owned by run
}

func newObjectScrubber(a *Archive, r *recaller) *objectScrubber {
	return &objectScrubber{archive: a, recaller: r, inUse: make(chan struct{}, 1)}
}

func (sc *objectScrubber) addStatus(s *TieringStatus) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	p := &sc.progress
	s.ScrubRemainingBytes, s.ScrubFailures, s.ScrubbedAt = sc.remaining, int(max(p.Failures, p.EarlierFailures)), p.Finished
	s.noteError(sc.err)
}

func (sc *objectScrubber) update(change func()) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	change()
}

func (sc *objectScrubber) run(ctx context.Context) {
	cfg := sc.archive.node.cfg.Storage
	if cfg.ObjectScrubRate <= 0 || !sc.awaitObjects(ctx) {
		return
	}
	for pauses := unseenBackoff; !sc.load(ctx) && wait.Sleep(ctx, pauses.Next()); {
	}
	for ctx.Err() == nil {
		if sc.progress.Next == 0 {
			if !wait.Sleep(ctx, time.Until(sc.progress.Started.Add(cfg.ObjectScrubInterval))) {
				return
			}
			next := scrubProgress{Started: time.Now(), Finished: sc.progress.Finished, Next: 1, EarlierFailures: sc.progress.Failures}
			sc.update(func() { sc.progress = next })
		}
		if !sc.pass(ctx) {
			sc.awaitObjects(ctx)
		}
	}
}

func (sc *objectScrubber) awaitObjects(ctx context.Context) bool {
	return wait.On(ctx, sc.inUse)
}

func (sc *objectScrubber) key() (string, error) {
	cluster, err := sc.archive.node.uploader()
	return fmt.Sprintf("%s/scrub/%d.json", cluster, sc.archive.ID), err
}

// load reports whether it has read the progress. A group's first pass is due after one interval, because each upload is verified.
func (sc *objectScrubber) load(ctx context.Context) bool {
	var content []byte
	found := false
	key, err := sc.key()
	if err == nil {
		content, found, err = objectstore.Read(ctx, sc.archive.node.objects(), key, maxProgressBytes)
	}
	p := scrubProgress{Started: time.Now()}
	if found {
		p = decodeProgress(content, time.Now())
	}
	sc.update(func() { sc.progress, sc.err = p, err })
	if err == nil && !found {
		return sc.save(ctx)
	}
	return err == nil
}

// save reports whether it has stored the progress. A pass continues after a failure, which only makes the next leader repeat work.
func (sc *objectScrubber) save(ctx context.Context) bool {
	n := sc.archive.node
	key, keyErr := sc.key()
	content, err := json.Marshal(sc.progress)
	if err = cmp.Or(keyErr, err); err == nil {
		err = n.checkOwner(ctx)
	}
	if err == nil {
		err = objectstore.Write(ctx, n.objects(), key, content)
	}
	sc.update(func() { sc.err = err })
	return err == nil
}

// pass verifies the rest of the objects. It reports whether there were any.
func (sc *objectScrubber) pass(ctx context.Context) bool {
	type object struct{ number, size uint64 }
	var objects []object
	var remaining uint64
	for _, s := range sc.archive.Segments() {
		if s.Offloaded && s.Number >= sc.progress.Next {
			objects, remaining = append(objects, object{s.Number, s.Size}), remaining+s.Size
		}
	}
	resumed := sc.progress.Next > 1
	slices.SortFunc(objects, func(x, y object) int { return cmp.Compare(x.number, y.number) })
	sc.update(func() { sc.remaining = remaining })
	for _, o := range objects {
		if !sc.scrubInTurn(ctx, o.number, o.size) {
			return true
		}
	}
	sc.update(func() { sc.progress.Next, sc.progress.Finished, sc.progress.EarlierFailures = 0, time.Now(), 0 })
	if len(objects) == 0 && !resumed {
		return false
	}
	sc.save(ctx)
	return true
}

// scrubInTurn verifies one object, and then keeps the node's turn for as long as the rate requires. It returns false if ctx has ended.
func (sc *objectScrubber) scrubInTurn(ctx context.Context, number, size uint64) bool {
	n := sc.archive.node
	if !wait.Send(ctx, n.scrubbing, struct{}{}) {
		return false
	}
	defer func() { <-n.scrubbing }()
	pause := time.Duration(float64(max(size, minScrubBytes)) / float64(n.cfg.Storage.ObjectScrubRate) * float64(time.Second))
	sc.scrub(ctx, number, pause)
	if ctx.Err() != nil {
		return false
	}
	sc.update(func() { sc.progress.Next, sc.remaining = number+1, sc.remaining-size })
	if time.Since(sc.savedAt) >= scrubSaveEvery && sc.save(ctx) {
		sc.savedAt = time.Now()
	}
	return wait.Sleep(ctx, pause)
}

// countFailure stores the count at once, because the next leader skips a recalled segment. The stored position stays before the segment,
// so that the next leader finds the failure again if the recall was not committed.
func (sc *objectScrubber) countFailure(ctx context.Context, number uint64) {
	if sc.progress.Failed == number {
		return
	}
	sc.update(func() { sc.progress.Failures, sc.progress.Failed = sc.progress.Failures+1, number })
	if sc.save(ctx) {
		sc.savedAt = time.Now()
	}
}

// scrub counts a segment's object if it is missing, corrupt or unreadable. It waits for the end of an outage.
func (sc *objectScrubber) scrub(ctx context.Context, number uint64, pause time.Duration) {
	a := sc.archive
	var err error
	for attempts, pauses := 0, unseenBackoff; ; {
		var s queue.Segment
		a.group.Locked(func(state *queue.State) { s, _ = state.Segment(number) })
		id, cause := streamfile.IDOf(a.ID, &s), objectstore.CauseOf(err)
		switch { // the state is read again after a failure, because retention may have deleted the object
		case !s.Offloaded || ctx.Err() != nil:
			sc.update(func() { sc.err = nil })
			return
		case cause == objectstore.NotFound || errors.Is(err, streamfile.ErrCorrupt):
			sc.update(func() { sc.err = nil })
			sc.countFailure(ctx, number)
			sc.recaller.suspect(number, err)
			return
		case attempts == scrubAttempts:
			a.Logger.Error("cannot verify the object of a stream segment", "object", id.ObjectKey(s.Uploader), "error", err)
			sc.countFailure(ctx, number)
			return
		case err != nil && !wait.Sleep(ctx, max(pauses.Next(), pause)):
			return
		}
		err = sc.verify(ctx, id, s.Uploader)
		sc.update(func() { sc.err = err })
		if err == nil {
			return
		}
		if sc.storeWorks(ctx) {
			attempts++
		}
	}
}

// storeWorks tells an unreadable object from an outage, which the cause of a failure cannot: one transfer may always break, and expired
// credentials fail all of them.
func (sc *objectScrubber) storeWorks(ctx context.Context) bool {
	key, err := sc.key()
	if err == nil {
		_, _, err = objectstore.Read(ctx, sc.archive.node.objects(), key, maxProgressBytes)
	}
	return err == nil
}

func (sc *objectScrubber) verify(ctx context.Context, id streamfile.ID, uploader string) error {
	n := sc.archive.node
	memory := n.cfg.Storage.Memory.Account(budget.Caches, "")
	defer memory.Close()
	memory.Charge(streamfile.VerifyBytes(id)) // one object per node, so the amount is small and need not be waited for
	return n.verifyObject(ctx, id, uploader, int64(id.Size))
}
