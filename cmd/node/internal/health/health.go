// Package health gathers a node's own facts for the health model, and implements the health probes on top of them.
package health

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"sync/atomic"
	"syscall"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/cmd/node/internal/bucketclaim"
	"github.com/warrenmq/warren/cmd/node/internal/clients"
	"github.com/warrenmq/warren/cmd/node/internal/diskwatch"
	"github.com/warrenmq/warren/cmd/node/internal/endpoints"
	"github.com/warrenmq/warren/cmd/node/internal/nodestate"
	"github.com/warrenmq/warren/cmd/node/internal/view"
	model "github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/revert"
	"github.com/warrenmq/warren/internal/xslices"
)

var errBehind = errors.New("some replicas on this node have not caught up or are not voters yet, or a queue group has no leader")

// Config holds the dependencies of a Checker.
type Config struct {
	MaxConnections, Expect int
	Meta                   *meta.Meta
	View                   *view.View
	Disk                   *diskwatch.Watcher
	Tiering                *diskwatch.Tiering
	Log                    *log.Log
	Host                   *group.Host
	Alarms                 *alarm.Alarms
	Conns                  *peer.Conns
	Ineligible             *nodestate.Ineligibility
	Endpoints              *endpoints.Set
	Clients                *clients.Clients
	CaughtUp               func(context.Context) bool // reports whether the local replicas are up to date
	ClaimedBy              func() string              // see model.Report
	Paused                 func() string              // see model.Report
	Pair                   func() model.Pair
	ObjectStore            *objectstore.Monitor   // nil if the node has none
	Claim                  *bucketclaim.Ownership // nil without an object store
	Certificates           Certificates
	Links                  *Links
	Reverts                *revert.Record
	Orphans                func() []model.Orphan
	ReplacedData           func() []string // see model.Report
	Throttling             func() *model.Throttling
	Outages                func() map[string]int // see model.Report
	GoneAddresses          func() []string
	OpenFileLimit          uint64 // see model.Report
}

// Checker tracks a node's startup progress and responds to health probes.
type Checker struct {
	cfg               Config
	serving, caughtUp atomic.Bool
	waiting           atomic.Pointer[func() string]
}

// New returns a Checker.
func New(cfg Config) *Checker { return &Checker{cfg: cfg} }

// SetServing records that startup is complete.
func (c *Checker) SetServing() { c.serving.Store(true) }

// Serving reports whether startup is complete.
func (c *Checker) Serving() bool { return c.serving.Load() }

// SetWaiting records what the startup waits for. The function returns a noun phrase, and is called for each report.
func (c *Checker) SetWaiting(what func() string) { c.waiting.Store(&what) }

// Waiting returns what the startup waits for, or "" if startup is complete.
func (c *Checker) Waiting() string {
	if c.serving.Load() {
		return ""
	}
	if what := c.waiting.Load(); what != nil {
		return (*what)()
	}
	return "its components"
}

// Started is the startup probe.
func (c *Checker) Started() error {
	if r := (model.Report{Waiting: c.Waiting()}); r.Waiting != "" {
		return errors.New(r.Refusal().Text)
	}
	return nil
}

// Report returns the node's facts for the health model. It waits neither for the disk nor for other nodes.
func (c *Checker) Report() model.Report {
	return c.report(new(c.cfg.Meta.Status()))
}

// FullReport adds the evidence for a diagnosis to Report. The probes do not need it.
func (c *Checker) FullReport() model.Report {
	s := c.cfg.Meta.Status()
	r := c.report(&s)
	ids := slices.Clone(s.Voters) // a starting node knows the voters before it has loaded the list of nodes
	for _, n := range c.cfg.Meta.Nodes() {
		ids = append(ids, n.ID)
	}
	r.Links, r.OtherSecret = c.cfg.Links.report(slices.DeleteFunc(ids, c.cfg.Meta.Replaced)), c.cfg.Links.Members.OtherSecret()
	r.Throttling, r.OutOfFiles, r.GoneAddresses = c.cfg.Throttling(), outOfFiles(), c.cfg.GoneAddresses()
	r.FullHTTP, r.Reverts = c.cfg.Endpoints.FullHTTP(), c.cfg.Reverts.Events()
	r.Orphans, r.ReplacedData, r.Outages = c.cfg.Orphans(), c.cfg.ReplacedData(), c.cfg.Outages()
	if r.DiskAlarm {
		r.DiskUse = c.cfg.Tiering.Explain(c.cfg.Host, c.cfg.Alarms.Status())
	}
	return r
}

func outOfFiles() bool {
	f, err := os.Open(os.DevNull)
	if err == nil {
		f.Close()
	}
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

func (c *Checker) report(s *meta.Status) model.Report {
	self := c.cfg.View.Self().Node
	alarms := c.cfg.Alarms.Status().Alarms
	r := model.Report{
		Waiting: c.Waiting(), Stopping: c.cfg.Ineligible.Is(nodestate.ShuttingDown), Drained: c.cfg.Ineligible.Is(nodestate.Maintenance),
		Suspended: c.cfg.Endpoints.Suspended(), NoMetaLeader: s.Leader == "", LeaseFailing: s.LeaseFailing, MetaIndex: s.Last,
		MemoryAlarm: alarms&alarm.Memory != 0, DiskAlarm: alarms&alarm.Disk != 0, DiskFull: c.cfg.Log.Stats().Full, DiskStalled: c.cfg.Disk.Stalled(),
		ClaimedBy: c.cfg.ClaimedBy(), ObjectStore: c.objectStore(), CertificatesChecked: true, CannotConfirm: s.LeaderUnusable,
		OpenFileLimit: c.cfg.OpenFileLimit, Paused: c.cfg.Paused(), ReopenError: c.cfg.Endpoints.ReopenError(),
	}
	r.MetaVoters, r.MetaReplaced = c.voters(s)
	r.Certificates, _ = c.cfg.Certificates.problems()
	files := c.cfg.Host.SegmentUsage()
	r.SetAsideFiles, r.SetAsideBytes = files.SetAside, files.SetAsideBytes
	if n, ok := c.cfg.Meta.Node(self); ok {
		r.Retiring = n.Retiring
	}
	if l := c.cfg.Clients.Broker.Load(); l != nil {
		r.AtConnectionLimit = l.Open() >= l.MaxOpen()
	}
	for _, m := range c.cfg.View.Members() {
		if c.cfg.View.Alive(m.ID) && m.ID != self && c.cfg.Conns.LinkStatus(m.ID).Relayed {
			r.Relayed = append(r.Relayed, m.Name)
		}
	}
	return r
}

func (c *Checker) voters(s *meta.Status) (names, replaced []string) {
	running := map[string]string{} // server IDs by name
	for _, m := range c.cfg.View.Members() {
		if m.Alive {
			running[m.Name] = m.ID
		}
	}
	for _, id := range s.Voters {
		// Without a majority, the meta group cannot record that a node has returned with another data directory.
		if name := security.NodeName(id); c.cfg.Meta.Replaced(id) || cmp.Or(running[name], id) != id {
			replaced = append(replaced, name)
		} else {
			names = append(names, name)
		}
	}
	return names, replaced
}

func (c *Checker) objectStore() *model.ObjectStore {
	if c.cfg.ObjectStore == nil {
		return nil
	}
	s := c.cfg.ObjectStore.Status()
	r := &model.ObjectStore{URL: s.URL, Checked: s.Checked, Doubt: c.cfg.Claim.Doubt()}
	if until := c.cfg.Claim.KeepUntil(); !until.IsZero() {
		r.KeepUntil = until.UnixMilli()
	}
	if s.Cause != "" {
		r.Cause, r.Text, r.Detail, r.Since = string(s.Cause), s.Cause.Text(), s.Detail, s.Since.UnixMilli()
	}
	return r
}

// Readiness implements /healthz/ready. It returns nil if this node can accept client traffic and it is safe to restart the next node in a
// rolling restart.
func (c *Checker) Readiness() error {
	r := c.Report()
	switch why := r.Unready(); {
	case why.Cause == model.DiskStalled:
		return diskwatch.ErrStalled
	case why.Cause != "":
		return errors.New(why.Text)
	case !c.hasCaughtUp():
		return errBehind
	}
	return nil
}

// hasCaughtUp reports whether the node's replicas have caught up at least once since startup. A rolling restart waits for this condition.
// The result then stays true, so that a node does not become unready when its replicas fall behind under load.
func (c *Checker) hasCaughtUp() bool {
	if c.caughtUp.Load() {
		return true
	}
	ctx, cancel := context.WithTimeout(context.Background(), view.ReplicaTimeout)
	defer cancel()
	if c.cfg.Meta.AwaitsVote() || !c.cfg.CaughtUp(ctx) {
		return false
	}
	c.caughtUp.Store(true)
	return true
}

// Health returns the node's local state, for health checks that must not wait for other nodes.
func (c *Checker) Health() management.Health {
	s := c.cfg.Meta.Status()
	r := c.report(&s)
	h := management.Health{
		Certificates: c.cfg.Certificates.current,
		InService:    r.InService(), MetadataReady: r.Waiting == "", Report: r, Pair: c.cfg.Pair(),
		MostConnections: c.cfg.MaxConnections, Listeners: c.cfg.Endpoints.Listeners(),
		Members: len(c.cfg.View.Names()), Target: c.cfg.Expect, FirstStart: c.cfg.View.Self().Epoch <= 1,
		MetadataVoters: len(s.Voters), MetadataNodes: r.MetaVoters, MetadataReplaced: r.MetaReplaced,
	}
	if l := c.cfg.Clients.Broker.Load(); l != nil {
		h.Connections, h.MostConnections = l.Open(), l.MaxOpen()
	}
	h.Online = xslices.Count(c.cfg.View.Members(), func(m membership.Member) bool { return m.Alive })
	return h
}
