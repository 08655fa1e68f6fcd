package sim

import (
	"io"
	"math/rand/v2"
	"path"

	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/internal/lineage"
)

// renewedMeta is the store with which a node resynchronizes its replica of the meta group.
const renewedMeta = "meta.renewed"

// boot gives a node its epoch and its gossip port. The caller holds the machine's lock.
func (p *process) boot() error {
	m := p.machine
	gossip, err := m.c.gossip.Listen(m.c.addresses.ip(m.host) + gossipPort)
	if err != nil {
		return err
	}
	p.gossip.Store(gossip)
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	m.disk.epoch = lineage.NextEpoch(m.disk.epoch, m.wallClock().UnixNano(), rand.Uint64())
	return nil
}

// openIdentity implements node.World.Identity. A node calls it again when it restarts within its process, for example to resynchronize.
func (p *process) openIdentity(string, string) (node.Identity, error) {
	m := p.machine
	m.mu.Lock()
	defer m.mu.Unlock()
	if p.dead.Load() {
		return nil, errDead
	}
	if p.opened {
		p.node.Store(nil)
		if err := p.gossip.Load().Shutdown(); err != nil {
			return nil, err
		}
		if err := p.boot(); err != nil {
			return nil, err
		}
	}
	p.opened = true
	return identity{m.disk.incarnation, m.disk.epoch, m.disk.fileCopies, m.disk.mounts}, nil
}

// openMeta implements node.World.MetaStores.
func (p *process) openMeta(dir string) (meta.Stores, io.Closer, error) {
	name := path.Base(dir)
	if name == "meta" {
		if p.machine.disk.metaCorrupt {
			return meta.Stores{}, nil, meta.ErrCorrupt
		}
		if err := p.replaceMeta(); err != nil {
			return meta.Stores{}, nil, err
		}
	}
	s := p.store(name)
	return meta.Stores{Log: s, Stable: s, Snapshots: s}, nothing{}, nil
}

// replaceMeta moves a resynchronized store into place. A real node renames its directory, which the simulation does not have.
func (p *process) replaceMeta() error {
	d := p.machine.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	renewed := d.stores[renewedMeta]
	if renewed == nil || p.detached.Load() {
		return nil
	}
	released, err := meta.Released(meta.Stores{Stable: &store{seen: renewed}})
	if err == nil && released {
		d.stores["meta"] = renewed
		delete(d.stores, renewedMeta)
	}
	return err
}
