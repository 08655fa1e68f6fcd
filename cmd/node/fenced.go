package node

import (
	"context"
	"errors"

	"github.com/warrenmq/warren/cmd/datadir"
)

// stopWhenFenced ends the node when another process is found to be running in its place.
func (n *Node) stopWhenFenced(ctx context.Context) error {
	cause := n.conns.AwaitFenced(ctx)
	if cause == nil {
		return nil
	}
	n.members.SkipFarewell()
	err := datadir.FencedError(n.cfg.DataDir, cause)
	if f, ok := n.folder.(*Folder); ok {
		err = errors.Join(err, f.MarkFenced(cause))
	}
	return err
}
