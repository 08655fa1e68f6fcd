package promotion

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"path"

	"github.com/warrenmq/warren/test/chaos/workload"
)

// Files gives access to the files of a node. ReadDir returns names without their directory.
type Files interface {
	ReadDir(dir string) ([]string, error)
	Peek(name string) ([]byte, error)
	Poke(name string, b []byte, offset int64) error
	Remove(name string) error
}

// Disk is a node's data directory.
type Disk struct {
	Files
	Dir string
}

// damage destroys every copy of some large messages in a cluster.
type damage struct {
	ids          []string
	segmentFiles bool // remove the stream's segment files, instead of flipping bits in the log
}

// storedCopy is the place of a message's padding on a disk.
type storedCopy struct {
	file   string
	offset int
	first  byte
}

func (d damage) inflict(ctx context.Context, machines Machines, s *Site) error {
	// A stream writes its segment files in the background.
	if err := Retry(ctx, "wait until every node has stored the messages", func(int) (err error) {
		for _, disk := range machines.Disks(s) {
			_, findErr := d.find(disk)
			err = errors.Join(err, findErr)
		}
		return err
	}); err != nil {
		return err
	}
	machines.Stop(s) // so that no cache has the messages
	for _, disk := range machines.Disks(s) {
		if err := d.destroy(disk); err != nil {
			return err
		}
	}
	return machines.Start()
}

func (d damage) destroy(disk Disk) error {
	copies, err := d.find(disk)
	for i, c := range copies {
		switch {
		case !d.segmentFiles:
			err = errors.Join(err, disk.Poke(c.file, []byte{c.first ^ 1}, int64(c.offset)))
		case i == 0 || c.file != copies[i-1].file:
			err = errors.Join(err, disk.Remove(c.file))
		}
	}
	return err
}

// find lists the copies on a disk, file by file. The disk must have every message.
func (d damage) find(disk Disk) (copies []storedCopy, err error) {
	dir, suffix := path.Join(disk.Dir, "log"), ".seg"
	if d.segmentFiles {
		dir, suffix = path.Join(dir, "streams"), workload.StreamFileSuffix
	}
	names, err := disk.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	found := map[string]bool{}
	for _, name := range names {
		if path.Ext(name) != suffix {
			continue
		}
		file := path.Join(dir, name)
		content, err := disk.Peek(file)
		if err != nil {
			return nil, err
		}
		for _, id := range d.ids {
			if before, padding, _ := bytes.Cut(content, []byte(id+paddingMark)); len(padding) > 0 {
				found[id], copies = true, append(copies, storedCopy{file, len(before) + len(id+paddingMark), padding[0]})
			}
		}
	}
	if len(found) < len(d.ids) {
		return nil, fmt.Errorf("%s has only %d of the messages %v", dir, len(found), d.ids)
	}
	return copies, nil
}

// giveUp returns when the cluster has removed the messages of a queue that it cannot read, at an operator's request or by itself.
func (s *Site) giveUp(ctx context.Context, queue string, byOperator bool) error {
	route := "/api/warren/streams/" + outageVHost + "/" + queue + "/unavailable"
	return Retry(ctx, "give up the lost messages of "+queue, func(node int) error {
		_, readErr := s.Contents(ctx, node, outageVHost, "?vhost="+outageVHost) // a node notices the damage when it reads the message
		if readErr == nil || !byOperator {
			return readErr
		}
		return errors.Join(readErr, s.JSON(ctx, node, http.MethodPost, route+"/give-up", struct{}{}, nil))
	})
}
