// Package roles changes a cluster's role in a standby pair. It serves the operator's commands and the peer's calls on any node.
//
// A command only commits the first transition of package pair, and then waits. The meta leader takes all further steps, and derives them
// from the stored state alone, so they survive a crash, a change of leader and an interrupted request.
//
// Roles.mu guards only the channel of changes, and no other lock is taken under it.
package roles

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

// Handler serves one of the link's calls. See standby.Link.
type Handler = func(ctx context.Context, request io.Reader, response standby.Response) error

// Cluster describes the local cluster. Only the methods with a context ask other nodes.
type Cluster interface {
	ID() string
	Name() string
	Level() uint64
	Now() time.Time // the cluster time
	// Loaded reports whether this node has caught up with the meta group since it started.
	Loaded() bool
	// Leads reports whether this node leads the meta group.
	Leads() bool
	// Queues returns the number of queues, and the highest queue ID assigned so far.
	Queues() (count int, lastID int64)
	LastQueueID() int64  // unlike Queues, omits the IDs that a standby has skipped
	PastQueueIDs() int64 // see pair.Acceptance.PastIDs
	// ReplacedData describes the operator's data that a first copy would replace, or returns "" if there is none.
	ReplacedData(ctx context.Context, localUsers []string) (string, error)
	// HasUser reports whether a user exists.
	HasUser(name string) bool
	// URLs returns the management URLs of the nodes.
	URLs(ctx context.Context) []string
	// Groups lists the queue groups that are in use.
	Groups() []uint64
	// Thawed reports whether a queue group has reached the given epoch and is not frozen.
	Thawed(ctx context.Context, group, epoch uint64) (bool, error)
	// AwaitSettled waits until this node's settlements are committed.
	AwaitSettled(ctx context.Context) error
}

// Config holds the dependencies of Roles. All but Leftovers and Behind are required.
type Config struct {
	Store   standby.Store
	Caller  standby.Caller
	Cluster Cluster
	Checker Checker
	// Leftovers returns standby.Status.Leftovers. It may be nil.
	Leftovers func() []string
	Behind    func() []standby.QueueBehind // returns standby.Status.QueuesBehind
	// DefaultUser is the cluster's default user. If it exists, it becomes a local user when the cluster joins a pair as the standby.
	DefaultUser string
	// Follow copies the primary until ctx ends. It runs while this node leads the meta group of a standby.
	Follow func(ctx context.Context)
	// Faults assesses the cluster's health for its primary; see health.Cluster.Faults.
	Faults func(ctx context.Context) string
	// Handlers serve standby.CallRound, standby.CallPositions and standby.CallFailback. They check the pair and the role themselves.
	Handlers map[string]Handler
	Logger   *slog.Logger
}

// Roles implements standby.Link, and standby.Operator except for Failback.
type Roles struct {
	cfg    Config
	faults atomic.Pointer[string] // see watchFaults; nil on other nodes

	mu      sync.Mutex
	changed chan struct{} // closed and replaced when the state changes
}

// New returns a Roles. Call Run on every node.
func New(cfg Config) *Roles {
	r := &Roles{cfg: cfg, changed: make(chan struct{})}
	cfg.Store.Watch(func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		close(r.changed)
		r.changed = make(chan struct{})
	})
	return r
}

// watch returns this node's state, and a channel that is closed at its next change other than of the progress.
func (r *Roles) watch() (pair.State, <-chan struct{}) {
	r.mu.Lock()
	changed := r.changed
	r.mu.Unlock()
	return r.cfg.Store.Get(), changed
}

// pause waits for a change, or for d unless that is 0. It returns false if ctx has ended.
func pause(ctx context.Context, changed <-chan struct{}, d time.Duration) bool {
	var expired <-chan time.Time
	if d != 0 {
		expired = time.After(d)
	}
	select {
	case <-ctx.Done():
	case <-changed:
	case <-expired:
	}
	return ctx.Err() == nil
}

// writeTimeout limits one update of the state, including its retries.
const writeTimeout = 8 * time.Second

// errUnchanged ends an update that has nothing to write.
var errUnchanged = errors.New("nothing to change")

// update applies a transition to the current state, and stores the result if it has changed. An error of the transition is a conflict.
func (r *Roles) update(ctx context.Context, transition func(*pair.State) (changed bool, err error)) (pair.State, error) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	s, err := standby.Update(ctx, r.cfg.Store, func(s *pair.State) error {
		switch changed, err := transition(s); {
		case err != nil:
			return standby.Conflict("%w", err)
		case !changed, dryrun.Active(ctx): // a dry run gets the changed state, but does not store it
			return errUnchanged
		}
		return ctx.Err()
	})
	if errors.Is(err, errUnchanged) {
		return s, nil
	}
	return s, err
}

// current returns the state after a read barrier.
func (r *Roles) current(ctx context.Context) (pair.State, error) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	return r.cfg.Store.Current(ctx)
}

// isRefusal reports whether repeating a request is pointless.
func isRefusal(err error) bool {
	return errors.Is(err, standby.ErrInvalid) || errors.Is(err, standby.ErrConflict)
}
