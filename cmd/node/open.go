package node

import (
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/listener/httpserver"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/datadir"
	"github.com/warrenmq/warren/cmd/node/internal/discovery"
	"github.com/warrenmq/warren/cmd/node/internal/endpoints"
	"github.com/warrenmq/warren/cmd/node/internal/view"
	"github.com/warrenmq/warren/cmd/process"
	"github.com/warrenmq/warren/internal/hostaddr"
)

// open acquires the resources that depend on the configuration, such as the data directory and the ports. It also creates the components.
func (b *builder) open() (err error) {
	b.view = view.New(&b.cluster)
	b.addresses = &hostaddr.Listeners{
		Machine: hostaddr.Machine{Resolve: b.cfg.World.Resolve}, Open: b.cfg.World.Listen, Logger: b.cfg.Logger,
		OtherGone: func() []string { return b.cluster.Members.GoneAddrs() },
	}
	if b.cfg.World.Gossip == nil { // the addresses of a simulated network are not the machine's
		b.cfg.World.Listen = b.addresses.Listen
	}
	b.endpoints = endpoints.New(endpoints.Config{
		Name: b.cfg.Name, Listen: b.cfg.World.Listen, Sockets: listener.SocketOptions(b.cfg.Sockets), TLS: b.cfg.TLS,
		ManagementPrefix: b.cfg.Management.Front.Prefix, MetricsPath: b.cfg.MetricsPath, Certificates: &b.certificates, Logger: b.cfg.Logger,
	})
	keys, err := b.cfg.clusterKeys()
	if err != nil {
		return err
	}
	b.certificates.Add("clustering", keys.Certificates())
	b.outgoing().addCallers(b.cfg.Certificates)
	if b.cfg.SecondarySecret != "" {
		b.cfg.Logger.Warn("this node also accepts a secondary cluster secret; remove it once all nodes use the new secret")
	}
	identity, err := b.cfg.World.Identity(b.cfg.DataDir, b.cfg.Name)
	if err != nil {
		return err
	}
	b.closers = append(b.closers, identity)
	if f, ok := identity.(*DataDir); ok {
		b.dir = f.Dir
	}
	if b.discovery, err = discovery.New(b.cfg.Seeds, b.cfg.Expect, b.cfg.DataDir, b.dir); err != nil {
		return err
	}
	if b.cfg.PIDFile != "" { // the directory is locked by now, so this cannot overwrite a running node's PID file
		if f, err := process.WritePID(b.cfg.PIDFile); err != nil {
			b.cfg.Logger.Warn("cannot write the PID file", "error", err)
		} else {
			b.closers = append(b.closers, f)
		}
	}
	b.cluster.Self = leader.EdgeID{Node: b.cfg.Name + "@" + identity.Incarnation(), Epoch: identity.Epoch()}
	if err := b.openPorts(); err != nil {
		return err
	}
	if err := b.openDisk(); err != nil {
		return err
	}
	if err := b.openObjectStore(); err != nil {
		return err
	}
	if err := b.locateDataDir(identity); err != nil {
		return err
	}
	if err := b.assemble(keys, identity.Incarnation()); err != nil {
		return err
	}
	return b.assembleRejoin()
}

func (b *builder) openPorts() (err error) {
	w, plain := b.cfg.World, b.cfg.Listen
	if plain == Nowhere {
		plain = ""
	}
	if err := b.endpoints.OpenAMQP(plain, b.cfg.TLSListen); err != nil {
		return err
	}
	if err = b.openManagement(); err != nil {
		return fmt.Errorf("management: %w", err)
	}
	if b.endpoints.Metrics, err = b.listenHTTP("https/prometheus", b.cfg.Metrics, b.cfg.MetricsTLS, b.cfg.metricsTLS()); err != nil {
		return fmt.Errorf("metrics: %w", err)
	}
	if b.endpoints.Peers, err = w.Listen(b.cfg.Peer); err != nil {
		return fmt.Errorf("cluster: %w", err)
	}
	b.closers = append(b.closers, b.endpoints.Peers)
	if w.Gossip == nil { // gossip binds its port later, so bind the port briefly now to detect a conflict early
		probe, err := w.Listen(b.cfg.Gossip)
		if err != nil {
			return fmt.Errorf("gossip: %w", err)
		}
		probe.Close()
	}
	return b.openPlugins()
}

// listenHTTP opens the listeners of an HTTP service. They are closed when the node stops.
func (b *builder) listenHTTP(tlsProtocol, plain, secure string, files tlsfiles.Files) (httpserver.Service, error) {
	files.Logger = b.cfg.Logger
	s, err := httpserver.Listen(func(addrs string) (net.Listener, error) {
		ln, err := listener.Listen(addrs, b.cfg.World.Listen)
		if err != nil {
			return nil, err
		}
		return ln, nil
	}, plain, secure, files)
	b.closers = append(b.closers, &s)
	if s.Secure != nil {
		b.certificates.Add(tlsProtocol, s.Certificates)
	}
	return s, err
}

func (b *builder) openManagement() (err error) {
	m := &b.cfg.Management
	if err := m.Front.Validate(); err != nil {
		return err
	}
	b.endpoints.Management, err = b.listenHTTP("https", m.Listen, m.TLSListen, b.cfg.managementTLS())
	return err
}

// openDisk opens the shared log, the meta group's stores and the Raft hard state.
func (b *builder) openDisk() (err error) {
	w := b.cfg.World
	if b.log, err = log.Open(w.FS, b.cfg.path("log"), log.Config{
		SegmentBytes: w.Segments, CacheBytes: b.cfg.cacheBytes(), StallTimeout: b.cfg.StallTimeout, ScrubBytes: b.cfg.ScrubRate,
		Thin: queue.CompactBatch, CountMessages: queue.CountMessages, Logger: b.cfg.Logger, Spare: b.view.CanRebuild, RepairRecords: true,
		KeepReserve: true, LowDisk: func() bool { return b.cluster.Alarms.LowDisk() }, OnFull: func() { b.cluster.Alarms.Measure() },
		// If a replica's log is unreadable, the replica stops serving and voting until it has been rebuilt from the other replicas.
		OnCorrupt: func(id uint64, cause error) { b.cluster.Host.Corrupt(id, cause) },
	}); err != nil {
		return err
	}
	b.closers = append(b.closers, b.log)
	b.stores = datadir.Stores{
		Path: b.cfg.DataDir, ServerID: b.cluster.Self.Node, Log: b.log, Logger: b.cfg.Logger, OpenMeta: w.MetaStores, OpenSnapshots: w.Snapshots,
		OpenHardState: func(path string) (datadir.HardState, error) { return w.Stable(path, b.cfg.StallTimeout) },
	}
	b.closers = append(b.closers, &b.stores)
	return b.stores.Open()
}

// withRecoveryAdvice adds advice for the operator to a fatal corruption error. In most cases, restarting the node
// repairs the corruption.
func (n *Node) withRecoveryAdvice(err error) error {
	if !errors.Is(err, meta.ErrCorrupt) && !errors.Is(err, log.ErrCorrupt) {
		return err
	}
	return fmt.Errorf("data directory %s is corrupt. Restart the node to resynchronize it from the other nodes. "+
		"If this error repeats, move the directory's contents elsewhere and restart. Keep them until warrenctl doctor finds no problem, "+
		"because they may hold the only copy of confirmed messages. "+
		"A single node has no other copy: keep the contents, and restore a backup. Cause: %w", n.cfg.DataDir, err)
}

func (n *Node) close() error {
	n.endpoints.CloseAMQP()
	var errs []error
	for _, c := range slices.Backward(n.closers) {
		if err := c.Close(); !errors.Is(err, net.ErrClosed) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
