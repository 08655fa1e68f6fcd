package sim

import "github.com/warrenmq/warren/cluster/log/memfs"

// files returns the files of the machine's current disk.
func (m *Machine) files() *memfs.FS {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.disk.files
}

// copyDisk returns a snapshot of the disk. The node may be running.
func (m *Machine) copyDisk() *disk {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.disk.clone()
}

// clone copies the node's identity too, so its epoch goes back with the disk.
func (d *disk) clone() *disk {
	d.mu.Lock()
	defer d.mu.Unlock()
	stores := make(map[string]*raftState)
	for name, s := range d.stores {
		stores[name] = s.clone()
	}
	return &disk{files: d.files.Clone(), incarnation: d.incarnation, epoch: d.epoch, stores: stores}
}

// replaceDisk gives a stopped machine another disk.
func (m *Machine) replaceDisk(d *disk) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.c.logger.Info("-- disk is replaced by a copy", "node", m.Name)
	m.disk = d
}
