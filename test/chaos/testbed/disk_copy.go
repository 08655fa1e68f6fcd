package testbed

import "errors"

func (d *Disk) snapshot() string { return d.image + ".snapshot" }

// Copy takes a volume snapshot, which replaces any earlier one. The writes of a running node block meanwhile.
func (d *Disk) Copy() error {
	if err := d.Freeze(); err != nil {
		return err
	}
	return errors.Join(run("cp", "--sparse=always", d.image, d.snapshot()), d.Thaw())
}

// Revert replaces the disk with its snapshot. The node must not be running.
func (d *Disk) Revert() error {
	if err := d.unmount(); err != nil {
		return err
	}
	// The kernel may release the old loop device later, so the image must be a new file.
	if err := run("cp", "--sparse=always", "--remove-destination", d.snapshot(), d.image); err != nil {
		return err
	}
	return d.mount()
}
